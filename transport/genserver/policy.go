package genserver

import (
	"fmt"
	"math"

	"github.com/clusterluck/clusterluck/transport"
)

// A Mailbox configures the limits of a server's message queue; see [Server.SetMailbox].
// The zero value selects the defaults.
//
// The size of a remote message is its encoded length plus the memory for its trace. The
// size of a local message is its encoded length if the kernel has EncodeLocal set, its
// length if it is a string or byte slice, and otherwise zero.
//
// A full mailbox makes space by removing the calls whose callers have stopped waiting, unless
// they are less than 1% of its messages.
//
// Memory use can exceed Bytes, because a remote message keeps its read buffer alive.
// Each of the first 64 queued messages can retain 64 KiB. Later messages usually retain
// little more than their own size, and at worst nine times Bytes in total.
type Mailbox struct {
	// Len limits the number of queued messages; -1 means no limit. The default is
	// 16,384.
	Len int

	// Bytes limits the total size of the queued messages; -1 means no limit. An empty
	// mailbox accepts one message of any size. The default is 16 MiB.
	Bytes int

	// Policy selects the behavior when either limit is reached. The default is [Block].
	Policy Policy
}

// A Policy determines what happens to a message that arrives at a full mailbox. Every
// rejected or dropped message is counted in [Stats], and reported to the
// [Server.Observe] callback and, unless its link has ended, to the sending node's kernel.
// If the message is a call, the caller receives an error.
type Policy uint8

const (
	// Block applies backpressure: the sender waits until the mailbox has space, its
	// context is done or its call times out. A local cast waits for at most the kernel's
	// CallTimeout. Blocked senders are admitted in FIFO order. A server's cast to itself
	// never blocks; it fails with [transport.ErrOverload].
	//
	// Messages from other nodes are buffered by the transport, whose flow control then
	// blocks all casts from the sender's node to this one. A remote cast waits until its
	// context is done. Two full servers that cast to each other from their handlers
	// therefore deadlock, unless those casts have a deadline.
	//
	// While a supervised server waits for Group.Backoff, or once its restart has taken a
	// second, Block acts as [Reject], also for the senders that were blocked. Their
	// messages would otherwise hold up those for the node's other servers. Block also acts as Reject
	// for each of [Children].
	Block Policy = iota

	// Reject rejects the new message with [transport.ErrOverload].
	Reject

	// DropOldest makes space by dropping the oldest queued messages with
	// [transport.ErrDropped]. Urgent messages are dropped last. Timer messages from
	// [Server.SendAfter] and [Server.Every] are never dropped.
	DropOldest

	// DropNewest drops the new message with [transport.ErrDropped].
	DropNewest
)

const (
	mailboxLen   = 1 << 14
	mailboxBytes = 16 << 20
)

func (m Mailbox) withDefaults() Mailbox {
	for _, n := range []struct {
		field *int
		value int
	}{{&m.Len, mailboxLen}, {&m.Bytes, mailboxBytes}} {
		switch *n.field {
		case 0:
			*n.field = n.value
		case -1:
			*n.field = math.MaxInt
		}
	}
	return m
}

// lowLen and lowBytes are the low-water marks at which blocked senders are admitted: a
// quarter of the mailbox is free.
func (m Mailbox) lowLen() int     { return m.Len - max(1, m.Len/4) }
func (m Mailbox) lowBytes() int64 { return int64(m.Bytes) - int64(m.Bytes)/4 }

func (m Mailbox) validate() error {
	if m.Len < -1 || m.Bytes < -1 {
		return fmt.Errorf("%w: Mailbox.Len is %d and Mailbox.Bytes is %d, want each positive, 0 (default) or -1 (no limit)", transport.ErrConfig, m.Len, m.Bytes)
	}
	if m.Policy > DropNewest {
		return fmt.Errorf("%w: unknown Mailbox.Policy %d", transport.ErrConfig, m.Policy)
	}
	return nil
}
