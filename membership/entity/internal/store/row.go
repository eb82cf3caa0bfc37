package store

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"time"

	"github.com/zeebo/xxh3"
)

// A Status names the state of a row in the queue. The values are part of the stored format.
type Status string

const (
	// StatusWaiting is the status of a row that waits for its time or its turn. It is stored as NULL.
	StatusWaiting Status = ""

	// StatusRunning means that a host has leased the row. Its Due is the end of the lease, and its
	// Attempts include this one.
	StatusRunning Status = "running"

	// StatusFailed means that the handler has returned an error.
	StatusFailed Status = "failed"

	// StatusBlocked means that a fault of the host has prevented the run or its commit.
	StatusBlocked Status = "blocked"

	// StatusPostponed means that the handler has asked for a later run.
	StatusPostponed Status = "postponed"

	// StatusCrashed means that a host has crashed while it held the row.
	StatusCrashed Status = "crashed"

	// StatusParked means that the row waits for an operator.
	StatusParked Status = "parked"
)

const (
	// NoPosition is the position of a row that is not ready.
	NoPosition = -1

	// MaxPosition is the greatest position.
	MaxPosition = 1<<45 - 1

	// MaxErrorLen limits the last error of a row, in bytes.
	MaxErrorLen = 1024

	// MaxCount is the count at which a store may stop counting a backlog.
	MaxCount = 10_000
)

// A Row is a message or an alarm, with the columns that the scheduler needs.
type Row struct {
	Message

	// Size is the length of the body, even if that is omitted.
	Size int

	// Pos is the row's [Position] while it is ready, and otherwise NoPosition. A writer that does
	// not know the column can leave a position on a row that is no longer due.
	Pos int64

	// Status and Crashes are valid only while StatusDue, the Due that was written with them, equals
	// Due. A [QueueTable] returns all three as they are stored, and [Decode] applies that rule.
	Status    Status
	Crashes   int
	StatusDue time.Time

	// Error is the last error, if the read includes it.
	Error string
}

// Position returns the place of a ready row in the queue's index: twice the position of its key on the
// ring, plus one for a message. A key's backlog therefore does not hide its alarm. The function is part of
// the stored format.
func Position(key string, alarm bool) int64 {
	pos := int64(xxh3.HashString(key)>>20) << 1
	if !alarm {
		pos++
	}
	return pos
}

// Age returns the time for which a decoded row has been late. It is 0 for a row that waits on purpose, and
// during a first attempt.
func (r *Row) Age(now time.Time) time.Duration {
	switch r.Status {
	case StatusParked:
		return 0
	case StatusFailed, StatusBlocked, StatusCrashed:
		return max(now.Sub(r.Created), 0)
	case StatusRunning:
		if r.Attempts > 1 {
			return max(now.Sub(r.Created), 0)
		}
	}
	return max(now.Sub(r.Due), 0)
}

// ErrorsPrefix begins the keys of the records of [OwnKind] that hold errors. It is part of the stored format.
const ErrorsPrefix = "errors/"

// MaxBriefErrorLen limits the text of a [LastError].
const MaxBriefErrorLen = 256

// FailureKey identifies a message, or the alarm of a key, whose deliveries have different IDs. In
// memory mode it is also the alarm's ID for an operator.
func FailureKey(id, key, method string) string {
	if method != "" {
		return id
	}
	sum := sha256.Sum256([]byte(url.PathEscape(key)))
	return hex.EncodeToString(sum[:16])
}

// A LastError is the last failure of a message or an alarm. Hosts store it, and send it to each other.
type LastError struct {
	At   time.Time `cbor:"1,keyasint"`
	Text string    `cbor:"2,keyasint"`

	// Receiver is the [FailureKey] of the alarm of the receiving key, if that is known.
	Receiver string `cbor:"3,keyasint,omitempty"`
}
