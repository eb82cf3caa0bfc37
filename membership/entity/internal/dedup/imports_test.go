package dedup

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestImportsCoverEveryMessageInBoundedSpace(t *testing.T) {
	var m Meta
	var ids []string
	now := time.Now()
	for i := range maxImportedMessages + 100 {
		ids = append(ids, protocol.NewMessageIDAt(now.Add(time.Duration(i)*time.Millisecond)))
		m.Imports.Add(&protocol.Invocation{Message: ids[i], Imported: true}, i > 0)
	}

	packed := m.Pack()
	m = Unpack(packed, now)
	if len(packed) > 145<<10 {
		t.Errorf("the mark takes %d bytes", len(packed))
	}
	if later := protocol.NewMessageIDAt(now.Add(time.Hour)); m.Imports.Covers(later) {
		t.Error("the mark covers the rest of the import")
	}
	for _, reduce := range []func(){func() {}, m.DropReceipts} {
		reduce()
		for i, id := range ids {
			if !m.Imports.Marked() || !m.Imports.Covers(id) {
				t.Fatalf("the mark has forgotten message %d", i)
			}
		}
	}
}

// An import that was refused during a rolling upgrade must be able to continue after it.
func TestImportsOfAnEarlierHost(t *testing.T) {
	m, err := ParseMeta([]byte{cborMap | 1, metaImported, 7})
	if err != nil || m.Imports.State != 7 || m.Imports.Covers(protocol.NewMessageID()) {
		t.Errorf("got %+v, %v, want the state 7 without messages", m.Imports, err)
	}
}

// An export can contain a full outbox of messages for one key. The times in their IDs do not tell which of them an
// interrupted import has delivered, because many share a millisecond, and those of different hosts interleave.
func TestImportsCoverOnlyTheMessagesThatHaveRun(t *testing.T) {
	const defaultMaxQueue = 16384
	var m Meta
	now := time.Now()
	sentAt := func(i int) time.Time { return now.Add(time.Duration(i/100) * time.Millisecond) }
	for i := range defaultMaxQueue {
		m.Imports.Add(&protocol.Invocation{Message: protocol.NewMessageIDAt(sentAt(i)), Imported: true}, i > 0)
	}
	m.Imports.Add(&protocol.Invocation{Message: protocol.NewMessageIDAt(now.Add(time.Hour))}, true) // not imported

	m = Unpack(m.Pack(), now)
	if !m.Imports.Marked() {
		t.Fatal("the mark is lost")
	}
	for i := 0; i < defaultMaxQueue+200; i += 100 {
		if m.Imports.Covers(protocol.NewMessageIDAt(sentAt(i))) {
			t.Fatalf("the mark covers a message that has not run, and was sent with message %d", i)
		}
	}
}
