package codec

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

var update = flag.Bool("update", false, "write testdata/messages.txt anew")

// The wire format must not change. Nodes of different releases depend on it, as do
// independent implementations of docs/internals/protocol.md.
func TestWireFormatMatchesGoldenFile(t *testing.T) {
	var text strings.Builder
	text.WriteString("# One message of each kind, in the order of docs/internals/protocol.md, as it is sent. Those after READY also show later fields.\n")
	for _, m := range examples() {
		data, err := AppendMessage(nil, m)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&text, "message %x\n", data)
	}
	text.WriteString("# An entry, an entry of settings and a record, each with its hash.\n")
	f := filler{author: placement.NewAuthor(fixed())}
	now := time.UnixMilli(1e12)
	for _, e := range []*placement.Entry{
		f.author.Write(now, nil, "n1", placement.Op{Reason: placement.Met, Weight: 3, By: "n1", Addr: "n1:7022"}),
		f.author.Write(now, nil, placement.Config, placement.Op{
			Reason: placement.Founded, By: "n1", Settings: &placement.Settings{Layout: "clusterluck", PointsPerWeight: 1, Copies: 2},
		}),
	} {
		fmt.Fprintf(&text, "entry %x %016x\n", placement.AppendEntry(nil, e), e.Hash())
	}
	r := &liveness.Rec{Node: "n1", UID: liveness.UID{1, 2, 3}, Born: 5, Epoch: 6, Inc: 7, Addr: "n1:7022", Zone: "z", Meta: []byte{0xa0}}
	fmt.Fprintf(&text, "record %x %016x\n", liveness.AppendRec(nil, r), r.Hash())

	text.WriteString("# An entry whose operation has the fields 5, 6 and 7, and a saved state whose epoch has a horizon.\n")
	joined := f.author.Write(now, nil, "n1", placement.Op{Reason: placement.Met, By: "n1"})
	op := placement.Op{Reason: placement.Updated, Weight: 3, By: "n1"}
	updated := f.author.Write(now, joined, "n1", op.Admitting(r.Born).Superseding(joined))
	fmt.Fprintf(&text, "entry %x %016x\n", placement.AppendEntry(nil, updated), updated.Hash())
	state, err := MarshalState(effect.State{Ring: "r", Rec: *r, Epoch: epochWithHorizon()})
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(&text, "state %x\n", state)
	restored, err := UnmarshalState(state)
	if err != nil || !reflect.DeepEqual(restored.Epoch, epochWithHorizon()) {
		t.Errorf("the saved epoch is read as %+v, error %v", restored.Epoch, err)
	}

	const path = "testdata/messages.txt"
	if *update {
		if err := os.WriteFile(path, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	got, lines := strings.Split(text.String(), "\n"), strings.Split(string(want), "\n")
	for i := range min(len(got), len(lines)) {
		if got[i] != lines[i] {
			t.Errorf("line %d is\n%s, was\n%s", i+1, got[i], lines[i])
		}
	}
	if len(got) != len(lines) {
		t.Errorf("%d lines, were %d", len(got), len(lines))
	}
}
