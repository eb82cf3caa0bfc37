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
	if len(packed) > 37<<10 {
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
