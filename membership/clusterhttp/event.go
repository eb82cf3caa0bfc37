package clusterhttp

import (
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
)

// An Event is the JSON form of a [membership.Event]. Fields without a comment have the
// same meaning as in that type. A [Handler] omits Text and Data from the events that it
// serves.
type Event struct {
	Seq    uint64               `json:"seq"`
	Time   time.Time            `json:"time"`
	Kind   membership.EventKind `json:"kind"`
	Node   string               `json:"node,omitempty"`
	By     string               `json:"by,omitempty"`
	Reason string               `json:"reason,omitempty"`
	Weight int                  `json:"weight,omitempty"`
	Was    int                  `json:"was,omitempty"`
	Why    string               `json:"why,omitempty"`
	Topic  string               `json:"topic,omitempty"`
	// Text is the body of a broadcast, if the body is valid UTF-8.
	Text string `json:"text,omitempty"`
	// Data is the body of a broadcast, if the body is not valid UTF-8.
	Data []byte `json:"data,omitempty"`
	From uint64 `json:"from,omitempty"`
	// EntityKind and Count are the kind and the number of the lost states in a discarded event.
	EntityKind string `json:"entity_kind,omitempty"`
	Count      int    `json:"count,omitempty"`
	Change     string `json:"change,omitempty"`
	// Meaning is a human-readable description of the event. Its wording may change.
	Meaning string `json:"meaning"`
}

// NewEvent returns the JSON form of e.
func NewEvent(e membership.Event) Event {
	x := Event{
		Seq: e.Seq, Time: e.Time, Kind: e.Kind, Node: e.Node, By: e.By, Reason: e.Reason, Weight: e.Weight, Was: e.Was,
		Why: e.Why, Topic: e.Topic, From: e.From, EntityKind: e.EntityKind, Count: e.Count, Change: e.Change,
		Meaning: sentence(e),
	}
	if utf8.Valid(e.Body) {
		x.Text = string(e.Body)
	} else {
		x.Data = e.Body
	}
	return x
}
