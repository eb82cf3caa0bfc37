// Package codec encodes and decodes the messages of the gossip protocol, and a node's saved state.
//
// Both encodings are frozen; docs/internals/protocol.md specifies them. The functions keep no
// state, and are safe for concurrent use.
package codec

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A gossip message is a kind byte, followed by a CBOR map with small integer keys. Receivers
// ignore unknown keys and unknown kinds; see docs/internals/protocol.md.
const (
	kindPing byte = iota + 1
	kindAck
	kindPingReq
	kindNack
	kindHello
	kindRumor
	kindGot
	kindSync
	kindBranches
	kindItems
	kindMeet
	kindWelcome
	kindNotMember
	kindReject
	kindBroadcast
	kindHave
	kindWant
	kindReady
	kindFork
)

// errKind reports a message of a kind that a later version may define.
var errKind = errors.New("unknown message kind")

// errNull reports a list that contains a null.
var errNull = errors.New("null list element")

// errNoID reports an empty entry or record.
var errNoID = errors.New("entry or record has no ID")

// ping and ack are the wire forms of a message.Probe: the detector's message, and the digest.
type ping struct {
	Seq    uint32          `cbor:"1,keyasint,omitempty"`
	Round  uint32          `cbor:"5,keyasint,omitempty"`
	For    string          `cbor:"2,keyasint,omitempty"`
	Recs   []*liveness.Rec `cbor:"3,keyasint,omitempty"`
	Digest message.Digest  `cbor:"4,keyasint,omitempty"`
	Time   uint64          `cbor:"6,keyasint,omitempty"`
}

type ack struct {
	Seq    uint32          `cbor:"1,keyasint,omitempty"`
	Round  uint32          `cbor:"5,keyasint,omitempty"`
	Reach  bool            `cbor:"2,keyasint,omitempty"`
	Recs   []*liveness.Rec `cbor:"3,keyasint,omitempty"`
	Digest message.Digest  `cbor:"4,keyasint,omitempty"`
	Time   uint64          `cbor:"6,keyasint,omitempty"`
	Asked  uint64          `cbor:"7,keyasint,omitempty"`
}

type pingReq struct {
	Seq    uint32 `cbor:"1,keyasint,omitempty"`
	Target string `cbor:"2,keyasint,omitempty"`
}

type nack struct {
	Seq uint32 `cbor:"1,keyasint,omitempty"`
}

// AppendMessage appends the encoding of a message.
func AppendMessage(dst []byte, m message.Message) ([]byte, error) {
	if p, ok := m.(*message.Probe); ok {
		if dst, ok = appendProbe(dst, p); ok {
			return dst, nil
		}
	}
	return appendAny(dst, m)
}

func appendAny(dst []byte, m message.Message) ([]byte, error) {
	kind, v := kindOf(m)
	if kind == 0 {
		return dst, fmt.Errorf("%T: %w", m, errKind)
	}
	return wire.AppendValue(append(dst, kind), v)
}

// kindOf returns the kind byte of a message, and the value to encode as its CBOR body. The kind is 0 for an unknown
// type.
func kindOf(m message.Message) (kind byte, v any) {
	switch m := m.(type) {
	case *message.Probe:
		// A probe has a kind for each type of body, and a flat wire form. Every other message is encoded as it is.
		switch p := m.Body.(type) {
		case *liveness.Ping:
			return kindPing, &ping{p.Seq, p.Round, p.For, p.Recs, m.Digest, m.Time}
		case *liveness.Ack:
			return kindAck, &ack{p.Seq, p.Round, p.Reach, p.Recs, m.Digest, m.Time, m.Asked}
		case *liveness.PingReq:
			return kindPingReq, &pingReq{p.Seq, p.Target}
		case *liveness.Nack:
			return kindNack, &nack{p.Seq}
		}
	case *message.Hello:
		return kindHello, m
	case *message.Rumor:
		return kindRumor, m
	case *message.Got:
		return kindGot, m
	case *message.Sync:
		return kindSync, m
	case *message.Branches:
		return kindBranches, m
	case *message.Items:
		return kindItems, m
	case *message.Meet:
		return kindMeet, m
	case *message.Welcome:
		return kindWelcome, m
	case *message.NotMember:
		return kindNotMember, m
	case *message.Reject:
		return kindReject, m
	case *message.Broadcast:
		return kindBroadcast, m
	case *message.Have:
		return kindHave, m
	case *message.Want:
		return kindWant, m
	case *message.Ready:
		return kindReady, m
	case *message.Fork:
		return kindFork, m
	}
	return 0, nil
}

// ParseMessage decodes a message. The result may alias data.
func ParseMessage(data []byte) (message.Message, error) {
	if len(data) == 0 {
		return nil, errors.New("empty message")
	}

	// Most probes need no CBOR library.
	if data[0] == kindPing || data[0] == kindAck {
		if m, ok := parseProbe(data); ok {
			return m, nil
		}
	}

	// The CBOR library accepts entries and records that are null, or have no ID, so checks follow each parse. They run
	// even if the parse has failed, and cmp.Or returns the first error.
	switch kind, body := data[0], data[1:]; kind {
	case kindPing:
		p, err := parse[ping](body)
		msg := &liveness.Ping{Seq: p.Seq, Round: p.Round, For: p.For, Recs: p.Recs}
		return &message.Probe{Body: msg, Digest: p.Digest, Time: p.Time}, cmp.Or(err, checkList(p.Recs))
	case kindAck:
		p, err := parse[ack](body)
		msg := &liveness.Ack{Seq: p.Seq, Round: p.Round, Reach: p.Reach, Recs: p.Recs}
		return &message.Probe{Body: msg, Digest: p.Digest, Time: p.Time, Asked: p.Asked}, cmp.Or(err, checkList(p.Recs))
	case kindPingReq:
		p, err := parse[pingReq](body)
		return &message.Probe{Body: &liveness.PingReq{Seq: p.Seq, Target: p.Target}}, err
	case kindNack:
		p, err := parse[nack](body)
		return &message.Probe{Body: &liveness.Nack{Seq: p.Seq}}, err
	case kindHello:
		m, err := parse[message.Hello](body)
		return m, cmp.Or(err, checkIDs(m.Self), checkIDs(m.Rec))
	case kindRumor:
		m, err := parse[message.Rumor](body)
		return m, cmp.Or(err, checkList(m.Recs), checkList(m.Entries), checkIDs(m.Self))
	case kindGot:
		return parse[message.Got](body)
	case kindSync:
		return parse[message.Sync](body)
	case kindBranches:
		return parse[message.Branches](body)
	case kindItems:
		m, err := parse[message.Items](body)
		return m, cmp.Or(err, checkList(m.Recs), checkList(m.Entries), checkIDs(m.Self))
	case kindMeet:
		m, err := parse[message.Meet](body)
		return m, cmp.Or(err, checkEpoch(m.Epoch), checkList(m.RingIDs), checkIDs(m.Self, m.Peer), checkIDs(m.Rec))
	case kindWelcome:
		m, err := parse[message.Welcome](body)
		return m, cmp.Or(err, checkEpoch(m.Epoch), checkList(m.Recs), checkList(m.Entries), checkList(m.RingIDs), checkIDs(m.Self, m.Peer))
	case kindNotMember:
		m, err := parse[message.NotMember](body)
		return m, cmp.Or(err, checkIDs(m.Entry))
	case kindReject:
		m, err := parse[message.Reject](body)
		return m, cmp.Or(err, checkIDs(m.Self, m.Peer))
	case kindBroadcast:
		return parse[message.Broadcast](body)
	case kindHave:
		return parse[message.Have](body)
	case kindWant:
		return parse[message.Want](body)
	case kindReady:
		return parse[message.Ready](body)
	case kindFork:
		m, err := parse[message.Fork](body)
		return m, cmp.Or(err, checkIDs(m.Peer))
	default:
		return nil, fmt.Errorf("%d: %w", kind, errKind)
	}
}

func parse[T any](body []byte) (*T, error) {
	m := new(T)
	return m, wire.Unmarshal(body, m)
}

// checkList returns an error if an element of list is nil or has no ID.
func checkList[T item](list []T) error {
	var null T
	if slices.Contains(list, null) {
		return errNull
	}
	return checkIDs(list...)
}

// checkIDs returns an error if a non-nil item has no ID. The CBOR decoder produces such an item when it finds a map in
// place of an entry or a record.
func checkIDs[T item](list ...T) error {
	var null T
	if slices.ContainsFunc(list, func(v T) bool { return v != null && v.Key() == "" }) {
		return errNoID
	}
	return nil
}

// checkEpoch returns an error if e does not directly follow its parent, or has an invalid tombstone. e may be nil.
func checkEpoch(e *message.Epoch) error {
	switch {
	case e == nil:
		return nil
	case message.Collections(e.ID) != message.Collections(e.Parent)+1:
		return fmt.Errorf("invalid era %#x after %#x", e.ID, e.Parent)
	}
	return checkList(e.Tombs)
}

type item interface {
	comparable
	merkle.Item
}
