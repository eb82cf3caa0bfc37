package clusterhttp

import (
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
)

// An Event is the JSON form of a [membership.Event], which documents the common fields.
// The event stream omits Text and Data.
type Event struct {
	Seq     uint64               `json:"seq"`
	Time    time.Time            `json:"time"`
	Kind    membership.EventKind `json:"kind"`
	Node    string               `json:"node,omitempty"`
	By      string               `json:"by,omitempty"`
	Reason  string               `json:"reason,omitempty"`
	Weight  int                  `json:"weight,omitempty"`
	Was     int                  `json:"was,omitempty"`
	Why     string               `json:"why,omitempty"`
	Topic   string               `json:"topic,omitempty"`
	Text    string               `json:"text,omitempty"` // the body of a broadcast, if it is UTF-8
	Data    []byte               `json:"data,omitempty"` // any other body
	From    uint64               `json:"from,omitempty"`
	Meaning string               `json:"meaning"` // a printable description; its wording may change
}

// NewEvent returns the JSON form of e.
func NewEvent(e membership.Event) Event {
	x := Event{
		Seq: e.Seq, Time: e.Time, Kind: e.Kind, Node: e.Node, By: e.By, Reason: e.Reason, Weight: e.Weight, Was: e.Was,
		Why: e.Why, Topic: e.Topic, From: e.From, Meaning: sentence(e),
	}
	if utf8.Valid(e.Body) {
		x.Text = string(e.Body)
	} else {
		x.Data = e.Body
	}
	return x
}
