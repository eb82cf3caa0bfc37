package entity

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Events of the host server.
const (
	activateEvent = "activate" // a key as a byte string; activateReply
	handoffEvent  = "handoff"  // an encoded batch as a byte string; handoffReply
	scanEvent     = "scan"     // the fingerprint of the ring; a stream, see readScan
	statusEvent   = "status"   // question; status
)

// surveyEvent is an event of the station, which also handles statusEvent; see kindRequest.
const surveyEvent = "survey" // surveyRequest; verdict

// An activateReply is zero if the entity runs. A failure is part of the reply, so that an
// error of Kind.Init cannot be mistaken for one of the transport.
type activateReply struct {
	Code  string `cbor:"1,keyasint,omitempty"`
	Text  string `cbor:"2,keyasint,omitempty"`
	Cause string `cbor:"3,keyasint,omitempty"` // the code of the cause of ErrActivation
}

func (r activateReply) err() error {
	switch {
	case r.Code == "":
		return nil
	case r.Code == codeOf(ErrActivation):
		return fmt.Errorf("%w: %w", ErrActivation, genserver.NewError(r.Cause, r.Text))
	}
	return &genserver.Error{Code: r.Code, Text: r.Text}
}

// codeOf returns the code by which errors.Is matches err on another node, or "".
func codeOf(err error) string {
	if remote, ok := errors.AsType[*genserver.Error](err); ok && remote != nil {
		return remote.Code
	}
	var coded interface{ Code() string }
	if errors.As(err, &coded) {
		return coded.Code()
	} else if errors.Is(err, context.DeadlineExceeded) {
		return codeOf(transport.ErrTimeout)
	} else if errors.Is(err, context.Canceled) {
		return codeOf(transport.ErrCanceled)
	}
	return ""
}

// A question asks a host for its status.
type question struct {
	Drained string `cbor:"1,keyasint,omitempty"` // identifies the asker's drain, if it is about to stop
	Store   bool   `cbor:"2,keyasint,omitempty"` // the asker settles in store mode
	List    bool   `cbor:"3,keyasint,omitempty"` // the asker is a surveyor, and asks for all owners
}

// A status is a host's answer to another host that settles or drains.
type status struct {
	View       [32]byte `cbor:"1,keyasint"`
	Instance   string   `cbor:"2,keyasint"`
	Generation uint64   `cbor:"3,keyasint"`
	Holds      bool     `cbor:"4,keyasint,omitempty"` // it holds a key that the asker owns
	Sending    bool     `cbor:"5,keyasint,omitempty"` // it has a batch open to the asker

	// Busy, if not empty, lists all the keys that Holds refers to. Each is held up by a
	// handler that has not returned.
	Busy [][]byte `cbor:"6,keyasint,omitempty"`

	// Lists confirms question.List. Owners then names the other hosts whose keys it holds, and
	// Holds applies to all hosts. Exposed is like Holds for the hosts in memory mode.
	Lists   bool     `cbor:"7,keyasint,omitempty"`
	Owners  []string `cbor:"8,keyasint,omitempty"`
	Exposed bool     `cbor:"9,keyasint,omitempty"`

	// Silent maps the members that it waits for to the milliseconds that remain.
	Silent map[string]uint32 `cbor:"10,keyasint,omitempty"`
}

// A handoffReply lists the states that the receiver took, as one bit per state, least
// significant first. Missing bits are zero.
type handoffReply struct {
	Taken []byte `cbor:"1,keyasint,omitempty"`
}

func newHandoffReply(states int) handoffReply { return handoffReply{make([]byte, (states+7)/8)} }

func (r handoffReply) take(i int) { r.Taken[i/8] |= 1 << (i % 8) }

func (r handoffReply) took(i int) bool { return i/8 < len(r.Taken) && r.Taken[i/8]&(1<<(i%8)) != 0 }

// A batch is a set of states on their way from one host instance to another.
//
// Its encoding is from, to and number, and then the key, age and state of each entry. An
// integer is a uvarint, and a string is its length followed by its bytes.
type batch struct {
	from, to string // instances; from may have the suffixes of senderName
	number   uint64 // increases with each batch of from
	entries  []entry
}

// senderName returns the sender of a batch. A receiver allows each sender one open batch, so
// every lane is a sender of its own. The first release treats the name as opaque.
func senderName(instance string, lane int, provisional bool) string {
	if lane > 0 {
		instance += "/" + strconv.Itoa(lane)
	}
	if provisional {
		instance += "?"
	}
	return instance
}

// provisional reports whether the states of b are provisional; see record.
func (b batch) provisional() bool { return strings.HasSuffix(b.from, "?") }

type entry struct {
	key, state string
	age        time.Duration // since the last call
}

// entryOverhead bounds the bytes that an entry needs in addition to its key and state.
const entryOverhead = 16

func appendBatch(dst []byte, b batch) []byte {
	dst = binary.AppendUvarint(appendString(appendString(dst, b.from), b.to), b.number)
	for _, e := range b.entries {
		dst = appendString(binary.AppendUvarint(appendString(dst, e.key), uint64(e.age)), e.state)
	}
	return dst
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// parseBatch decodes a batch. The result shares no memory with data.
func parseBatch(data []byte) (batch, error) {
	const maxInstanceLen, maxAge = 64, math.MaxInt64 / 2
	valid := true
	number := func(limit uint64) uint64 {
		x, n := binary.Uvarint(data)
		if valid = valid && n > 0 && x <= limit; !valid {
			return 0
		}
		data = data[n:]
		return x
	}
	text := func(limit uint64) (s string) {
		n := number(limit)
		if valid = valid && n > 0 && n <= uint64(len(data)); valid {
			s, data = string(data[:n]), data[n:]
		}
		return s
	}
	b := batch{from: text(maxInstanceLen), to: text(maxInstanceLen), number: number(math.MaxUint64)}
	for valid && len(data) > 0 {
		b.entries = append(b.entries, entry{key: text(MaxKeyLen), age: time.Duration(number(maxAge)), state: text(MaxStateSize)})
	}
	if !valid {
		return batch{}, fmt.Errorf("%w: invalid batch: a field is empty, truncated or exceeds its limit", transport.ErrBadRequest)
	}
	return b, nil
}
