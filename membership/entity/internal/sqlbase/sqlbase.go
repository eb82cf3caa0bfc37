package sqlbase

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// SendDelay is the time for which a new message is left to its sender.
	SendDelay = store.SendDelay

	// MaxBackoff limits the time by which a claim postpones a row.
	MaxBackoff = time.Hour

	// MaxCount caps the counts of an [entity.Backlog].
	MaxCount = 10_000

	// PageBytes is the total size of keys and states at which a page of a scan ends,
	// and of bodies at which a claim ends.
	PageBytes = 4 << 20

	maxKind = 255 // of a row in the queue, which is indexed by kind
)

// RowID returns the primary key of an entity's row. It is part of the stored format.
func RowID(kind, key string) []byte {
	id := rowID(kind, key)
	return id[:]
}

func rowID(kind, key string) [32]byte {
	b := make([]byte, 0, 128) // on the stack, unless the names are long
	b = binary.BigEndian.AppendUint64(b, uint64(len(kind)))
	b = append(b, kind...)
	b = append(b, key...)
	return sha256.Sum256(b)
}

// AlarmID returns the ID of a key's alarm. It is part of the stored format, and
// longer than the ID of any message.
func AlarmID(kind, key string) string { return hex.EncodeToString(RowID(kind, key)) }

// ChangedID returns the ID of the row that c names.
func ChangedID(c entity.QueueChange) string {
	if c.ID == "" {
		return AlarmID(c.Kind, c.Key)
	}
	return c.ID
}

// ChangedDue returns the Due that c gives its row at the time now. Both are in Unix microseconds.
func ChangedDue(c entity.QueueChange, now int64) int64 {
	const second = 1e6
	due := now + c.Delay.Microseconds()
	if c.Mark > 0 {
		due += (int64(c.Mark) + second - due%second) % second
	}
	return due
}

// SortByDue sorts the result of Upcoming.
func SortByDue(rows []entity.QueueEntry) {
	slices.SortStableFunc(rows, func(a, b entity.QueueEntry) int { return a.Due.Compare(b.Due) })
}

// AlarmTime returns the time that is stored for an alarm at t.
func AlarmTime(t time.Time) time.Time {
	first, last := time.Unix(0, 0), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	switch {
	case t.Before(first):
		t = first
	case t.After(last):
		t = last
	}
	return time.UnixMicro(t.Add(time.Microsecond - 1).UnixMicro())
}

// Check returns the error of a commit that fails whatever the store holds.
func Check(c *entity.Commit) error {
	// The databases store versions as signed integers, so they could not store the version that follows c.Old.
	if c.Old >= math.MaxInt64 {
		return Conflict(c)
	}
	if c.SetAlarm && len(c.Kind) > maxKind {
		return NoEffect(fmt.Errorf("kind of %d bytes exceeds the limit of %d", len(c.Kind), maxKind))
	}
	if err := checkDocument(c.Document); err != nil {
		return err
	}

	// Consuming a message that does not exist is a conflict. No message has an invalid ID, and a repeated ID names a
	// message that the commit has already deleted.
	seen := make(map[string]bool)
	for _, id := range c.Consume {
		if !isMessageID(id) || seen[id] {
			return Conflict(c)
		}
		seen[id] = true
	}

	for _, m := range c.Send {
		switch {
		case !isMessageID(m.ID):
			return NoEffect(fmt.Errorf("got message ID %.40q, want 32 lowercase hexadecimal digits", m.ID))
		case seen[m.ID]:
			return NoEffect(fmt.Errorf("duplicate message ID %s", m.ID))
		case m.Method == "":
			return NoEffect(fmt.Errorf("message %s has no method", m.ID))
		case len(m.Kind) > maxKind:
			return NoEffect(fmt.Errorf("message %s: kind of %d bytes exceeds the limit of %d", m.ID, len(m.Kind), maxKind))
		}
		seen[m.ID] = true
	}
	return nil
}

// OmitsRecord reports whether c changes only the queue; see [store.AllowOmission].
func OmitsRecord(c *entity.Commit) bool {
	return store.OmissionAllowed(c) && c.Old == 0 && len(c.State) == 0 && !c.SetAlarm && !c.SetDocument
}

func isMessageID(id string) bool { return len(id) == 32 && IsHex(id) }

// IsHex reports whether id consists of lowercase hexadecimal digits, as every ID in a queue does.
func IsHex(id string) bool { return strings.Trim(id, "0123456789abcdef") == "" }

// CheckLimit validates the limit of a scan.
func CheckLimit(limit int) error {
	if limit < 1 {
		return fmt.Errorf("got limit %d, want at least 1", limit)
	}
	return nil
}

// ParseCursor validates the arguments of a scan in the order of row IDs, and returns the ID after which
// it continues. That is empty for the first page.
func ParseCursor(cursor string, limit int) ([]byte, error) {
	after, err := hex.DecodeString(cursor)
	if err != nil || len(after) != 0 && len(after) != sha256.Size {
		return nil, fmt.Errorf("invalid cursor %.80q", cursor)
	}
	return after, CheckLimit(limit)
}

// Conflict returns the error of a commit whose conditions do not hold.
func Conflict(c *entity.Commit) error {
	if len(c.Consume) > 0 {
		return fmt.Errorf("the version is not %d, or a consumed message is missing: %w", c.Old, entity.ErrConflict)
	}
	return fmt.Errorf("the version is not %d: %w", c.Old, entity.ErrConflict)
}

// NoEffect marks err as the failure of a write that certainly had no effect. The
// result matches both err and [entity.ErrStore].
func NoEffect(err error) error { return noEffect{err} }

type noEffect struct{ cause error }

func (e noEffect) Error() string   { return "not written: " + e.cause.Error() }
func (e noEffect) Unwrap() []error { return []error{entity.ErrStore, e.cause} }

// Unavailable marks err as a failure of the database that may pass, and has had no effect. The
// result has the text of err, and matches both err and [entity.ErrStore].
func Unavailable(err error) error { return unavailable{err} }

type unavailable struct{ cause error }

func (e unavailable) Error() string   { return e.cause.Error() }
func (e unavailable) Unwrap() []error { return []error{entity.ErrStore, e.cause} }
