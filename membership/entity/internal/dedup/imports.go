package dedup

import (
	"cmp"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// maxImportedMessages limits the IDs in the [Imports] of a key, and so their size to 144 KiB. It equals the default of
// Kind.MaxQueue, so the mark is exact even if a host's whole outbox was addressed to one key.
//
// The encoding holds at most wire.ItemsMax items.
const maxImportedMessages = 16384

// Imports is the mark that imports leave on a key in memory mode. It tells a later import which messages the key may
// have received. It moves with the key, and outlives its state if it has Messages.
//
// A message that an import has queued is recorded exactly, so that a repeated import delivers the rest of an
// interrupted one. For all other messages, the mark has only the span of the times in their IDs.
type Imports struct {
	State    uint64   `cbor:"1,keyasint,omitempty"` // the hash of the state that an import has written, or 0
	Messages []uint64 `cbor:"2,keyasint,omitempty"` // the hashes of the IDs of the imported messages that have run

	// From and To are the ends of the span, in Unix milliseconds. To is 0 if the span is empty.
	From int64 `cbor:"3,keyasint,omitempty"`
	To   int64 `cbor:"4,keyasint,omitempty"`
}

// Marked reports whether an import has written the key, or delivered a message to it. Nothing is known of the
// messages that an unmarked key has received.
func (im *Imports) Marked() bool { return im.State != 0 || len(im.Messages) > 0 }

// Covers reports whether a marked key may have received the message with the given ID.
func (im *Imports) Covers(id string) bool {
	sent := sendTime(id)
	return im.From <= sent && sent <= im.To || slices.Contains(im.Messages, xxh3.HashString(id))
}

// CoverAll records that the key may have received any message.
func (im *Imports) CoverAll() { im.widen(0, math.MaxInt64) }

// Add records that a message has taken effect. hadState tells whether the key had a state before that.
func (im *Imports) Add(inv *protocol.Invocation, hadState bool) {
	switch {
	case !inv.Imported && !im.Marked(): // most keys never have a mark
	case !inv.Imported: // the open end spares the key a change for each later message
		im.widen(sendTime(inv.Message), math.MaxInt64)
	case len(im.Messages) >= maxImportedMessages:
		im.widen(sendTime(inv.Message), sendTime(inv.Message))
	default:
		if hadState && !im.Marked() {
			im.CoverAll()
		}
		im.Messages = append(im.Messages, xxh3.HashString(inv.Message))
	}
}

// merge adds the mark of a second state of the same key. Either state may have received any message.
func (im *Imports) merge(other Imports) {
	im.State = cmp.Or(im.State, other.State)
	im.Messages = slices.Concat(im.Messages, other.Messages)
	im.summarize()
}

// summarize reduces a mark to a few bytes, which cover all messages.
func (im *Imports) summarize() {
	im.Messages = im.Messages[:min(len(im.Messages), 1)]
	im.CoverAll()
}

func (im *Imports) widen(from, to int64) {
	if im.To == 0 || from < im.From {
		im.From = from
	}
	im.To = max(im.To, to)
}

// sendTime returns the time in the ID of a message, which is positive.
func sendTime(id string) int64 { return max(protocol.MessageTime(id).UnixMilli(), 1) }
