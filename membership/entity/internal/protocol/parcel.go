package protocol

import (
	"cmp"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

const (
	// ParcelBytes is the size of its messages at which a parcel is full.
	ParcelBytes = 128 << 10

	// MaxParcelBytes limits that size with the last message. It fits into the smallest body limit.
	MaxParcelBytes = MaxStateSize + 896

	// MaxDoubtBytes bounds the size of a [Doubt].
	MaxDoubtBytes = 384
)

// A Parcel is a set of undelivered messages that a draining host hands to another.
type Parcel struct {
	From     string          `cbor:"1,keyasint"` // the name of the sender's instance
	To       string          `cbor:"2,keyasint"` // the name of the receiver's instance
	Number   uint64          `cbor:"3,keyasint"` // increases with each parcel of From
	Messages []ParcelMessage `cbor:"4,keyasint"`
}

// A ParcelMessage is one message of a [Parcel].
type ParcelMessage struct {
	ID       string        `cbor:"1,keyasint"`
	Kind     string        `cbor:"2,keyasint"`
	Key      []byte        `cbor:"3,keyasint"`
	Method   string        `cbor:"4,keyasint"`
	Body     []byte        `cbor:"5,keyasint"`
	Age      time.Duration `cbor:"6,keyasint,omitempty"`
	Failures int           `cbor:"7,keyasint,omitempty"`
	Doubt    *Doubt        `cbor:"8,keyasint,omitempty"`
	Wait     time.Duration `cbor:"12,keyasint,omitempty"` // that remains of a [RetryAfter]
	Imported bool          `cbor:"13,keyasint,omitempty"` // it comes from an export
}

// Check returns an error if a host could not have sent m.
func (m *ParcelMessage) Check() error {
	err := cmp.Or(CheckName("kind", m.Kind), CheckName("method", m.Method), CheckKey(string(m.Key)))
	if err != nil {
		return fmt.Errorf("%w: invalid message %q: %v", transport.ErrBadRequest, m.ID, err)
	}
	if m.ID == "" || m.Doubt != nil && (m.Doubt.Client == 0 || m.Doubt.Seq == 0) {
		return fmt.Errorf("%w: invalid message %q: its ID or its call is missing", transport.ErrBadRequest, m.ID)
	}
	return nil
}

// Size bounds the bytes that m takes in a parcel.
func (m *ParcelMessage) Size() int {
	const overhead = 50
	size := len(m.ID) + len(m.Kind) + len(m.Key) + len(m.Method) + len(m.Body) + overhead
	if m.Doubt != nil {
		size += MaxDoubtBytes
	}
	return size
}

// A Doubt describes an attempt to deliver a message that may have taken effect. Only the same call
// may follow it.
type Doubt struct {
	// These fields are those of the [Invocation].
	Client uint64 `cbor:"1,keyasint"`
	Seq    uint64 `cbor:"2,keyasint"`
	Began  int64  `cbor:"3,keyasint"`

	// Host is the ID of the node that received the attempt, and Instance the name of its host.
	Host     string `cbor:"4,keyasint"`
	Instance string `cbor:"5,keyasint"`

	// Survived reports that the host had not crashed: it has answered that it stopped the entity,
	// or has returned after it was down.
	Survived bool `cbor:"6,keyasint,omitempty"`

	// Down reports that the host has been declared down or replaced since, and has not been seen to
	// return.
	Down bool `cbor:"7,keyasint,omitempty"`
}

// An AdoptReply tells whether the receiver has taken a parcel, which it does whole or not at all.
type AdoptReply struct {
	Taken bool `cbor:"1,keyasint,omitempty"`
}
