package core_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// operated returns a node that holds an operator key and has inserted b, with its
// configuration and the current time.
func operated() (*core.Node, core.Config, time.Time) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	config := core.Config{Operators: []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}, Sign: key}
	now := time.UnixMilli(1_700_000_000_000)
	var out effect.Output
	a := core.New(now, config, effect.State{Rec: liveness.Rec{Node: "a"}}, rand.New(rand.NewPCG(1, 1)), &out)
	a.Insert(now, []replica.Member{{ID: "b", Addr: "b:1"}}, &out)
	return a, config, now
}

// Any node with the cookie can write its own entry with the maximum timestamp. An operator
// must still be able to change every entry afterward, including that one, and also after a
// restart.
func TestMaxTimestampDoesNotBlockOperators(t *testing.T) {
	var out effect.Output
	a, config, now := operated()

	evil := placement.NewAuthor(rand.New(rand.NewPCG(2, 2)))
	evil.Observe(math.MaxUint64)
	self := evil.Write(now, nil, "evil", placement.Op{Reason: placement.Met, By: "evil"})
	a.Receive(now, "evil", &message.Rumor{Ring: message.Identity{RingIDs: ringIDs(t, a)}, Self: self}, &out)
	if e, _ := a.Entries().Get("evil"); e == nil {
		t.Fatal("the node did not merge the entry")
	}
	for range 2 {
		for weight := range uint16(5) {
			out = effect.Output{}
			a.Update(now, []replica.Member{{ID: "b", Weight: 10 + weight}, {ID: "evil", Addr: "evil:1", Weight: 10 + weight}}, &out)
			for _, id := range []string{"b", "evil"} {
				e, _ := a.Entries().Get(id)
				if _, op := e.Winner(placement.Latest); op.Weight != 10+weight || out.Done[0].Err != nil {
					t.Fatalf("%s has a weight of %d, want %d; the command ended with %v", id, op.Weight, 10+weight, out.Done[0].Err)
				}
			}
		}
		a = core.New(now, config, effect.State{Rec: liveness.Rec{Node: "a"}, Entries: *a.Entries()}, rand.New(rand.NewPCG(3, 3)), &out)
	}
}

// An operator can exhaust the timestamps of an entry. A later change, which the members
// would reject, must then return an error.
func TestChangeThatMembersWouldRejectFails(t *testing.T) {
	var out effect.Output
	a, config, now := operated()

	last := placement.NewAuthor(rand.New(rand.NewPCG(2, 2)))
	last.Key = config.Sign
	last.Observe(math.MaxUint64)
	known, _ := a.Entries().Get("b")
	b := last.Write(now, known, "b", placement.Op{Reason: placement.Updated, Weight: 9, By: "c"})
	own, _ := a.Entries().Get("a")
	c := last.Write(now, nil, "c", placement.Op{Reason: placement.Met, By: "c"})
	a.Receive(now, "c", &message.Rumor{Ring: message.Identity{RingIDs: ringIDs(t, a)}, Self: c, Entries: []*placement.Entry{b, own}}, &out)

	out = effect.Output{}
	a.Update(now, []replica.Member{{ID: "b", Weight: 5}}, &out)
	known, _ = a.Entries().Get("b")
	if _, op := known.Winner(placement.Latest); op.Weight != 9 || out.Done[0].Err == nil {
		t.Errorf("b has a weight of %d, and the command to change it ended with %v", op.Weight, out.Done[0].Err)
	}
}

// A member can claim that another author wrote operations that do not exist. That author
// must still be able to make changes that take effect.
func TestInflatedCounterDoesNotBlockAuthor(t *testing.T) {
	for _, claim := range []uint64{100, math.MaxInt64 - 1, math.MaxInt64} {
		var out effect.Output
		a, _, now := operated()
		b, _ := a.Entries().Get("b")
		dot, _ := b.Winner(placement.Latest)

		claimed := append([]byte("\x04evilS\x01\x01\x00"), byte(len(dot.Actor)))
		claimed = append(binary.AppendUvarint(append(claimed, dot.Actor...), claim), 0)
		self, err := placement.ParseEntry(claimed)
		if err != nil {
			t.Fatal(err)
		}
		evil := placement.NewAuthor(rand.New(rand.NewPCG(2, 2)))
		self = evil.Write(now, self, "evil", placement.Op{Reason: placement.Met, By: "evil"})
		if !bytes.Contains(placement.AppendEntry(nil, self), []byte(dot.Actor)) {
			t.Fatal("the claim is not made")
		}
		a.Receive(now, "evil", &message.Rumor{Ring: message.Identity{RingIDs: ringIDs(t, a)}, Self: self}, &out)
		for _, id := range []string{"evil", "b"} {
			a.Remove(now, []string{id}, &out)
			if e, _ := a.Entries().Get(id); e == nil || e.Present(placement.Latest) {
				t.Errorf("after a claim of %d operations %s cannot be removed", claim, id)
			}
		}
	}
}

// ringIDs returns the ring IDs in a node's table.
func ringIDs(t *testing.T, n *core.Node) (ringIDs []uint64) {
	t.Helper()
	for e := range n.Entries().All() {
		if text, ok := strings.CutPrefix(e.Key(), "$ring:"); ok {
			ringID, err := strconv.ParseUint(text, 16, 64)
			if err != nil {
				t.Fatal(err)
			}
			ringIDs = append(ringIDs, ringID)
		}
	}
	return ringIDs
}

// Only a has operator keys. It must follow neither a collection nor a removal by the others.
func TestUnsignedEpochAndRemovalAreIgnored(t *testing.T) {
	_, signed, _ := operated()
	w := collecting(t, core.Config{}, "a", "b")
	backup := w.nodes["a"].disk
	w.churn("b")
	w.config.Operators = signed.Operators
	w.restart("a", backup)
	w.run(5 * time.Second)
	w.wantRule("CatchUp/signed")

	w.must(w.remove("b", "a"))
	w.run(5 * time.Second)
	w.wantRule("NotMember/unsigned")
	if got := w.ring("a"); got != "a:1 b:1" || w.collections("a") != 0 {
		t.Errorf("a has the ring [%s] after %d collections, want both members and none", got, w.collections("a"))
	}
}
