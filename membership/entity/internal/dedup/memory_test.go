package dedup

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// However a key loses a receipt, its call must be refused rather than run again.
func TestCallWhoseReceiptIsGoneIsRefused(t *testing.T) {
	now := time.Unix(1e9, 0)
	call := protocol.Invocation{Client: 1, Seq: 1, Began: now.UnixMicro()}
	tests := map[string]func(*Meta){
		"dropped to fit a batch":   (*Meta).DropReceipts,
		"lost":                     func(m *Meta) { *m = Lost(now) },
		"invalid":                  func(m *Meta) { *m = Unpack("\xff", now) },
		"freed with its tombstone": func(m *Meta) { *m = Meta{}; m.Begin(now.Add(TombstoneTTL)) },
	}
	for name, lose := range tests {
		var m Meta
		m.Add(&call, protocol.Result{protocol.ResultReply}, now)
		lose(&m)
		m = Unpack(m.Pack(), now)
		if _, found, err := m.Lookup(&call); found || !errors.Is(err, protocol.ErrExpired) {
			t.Errorf("%s: Lookup = %t, %v, want ErrExpired", name, found, err)
		}
	}
}

func TestMergeKeepsTheReceiptsOfBothStates(t *testing.T) {
	now := time.Unix(1e9, 0)
	calls := []protocol.Invocation{{Client: 1, Seq: 2, Began: 1}, {Client: 1, Seq: 1, Began: 1}, {Client: 2, Seq: 1, Began: 1}}
	var here, arrived Meta
	here.Add(&calls[0], protocol.Result{protocol.ResultReply}, now)
	here.AddRow("here", now)
	arrived.Add(&calls[1], protocol.Result{protocol.ResultReply}, now)
	arrived.Add(&calls[2], protocol.Result{protocol.ResultReply}, now)
	arrived.AddRow("arrived", now)

	here.MergeReceipts(arrived)
	merged := Unpack(here.Pack(), now)
	for _, call := range calls {
		if _, found, err := merged.Lookup(&call); !found || err != nil {
			t.Errorf("Lookup of call %d of client %d = %t, %v", call.Seq, call.Client, found, err)
		}
	}
	if !merged.HasRow("here") || !merged.HasRow("arrived") || merged.HasRow("other") {
		t.Errorf("got the rows %x", merged.rows.Hashes)
	}
}

func TestConsumedRowsAreBounded(t *testing.T) {
	now := time.Unix(1e9, 0)
	var m Meta
	for i := range maxRows + 1 {
		m.AddRow(strconv.Itoa(i), now)
	}
	if m.HasRow("0") || !m.HasRow("1") {
		t.Error("only the oldest row should be forgotten")
	}
	m.TrimForStore()
	if m.HasRow(strconv.Itoa(maxRows-maxImportedRows)) || !m.HasRow(strconv.Itoa(maxRows)) {
		t.Error("a store should get only the latest rows")
	}
	m.Trim(now.Add(rowsTTL))
	if packed := m.Pack(); packed != "" {
		t.Errorf("%d bytes remain after the rows have expired", len(packed))
	}
}
