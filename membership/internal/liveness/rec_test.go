package liveness_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// drawRec returns a random record of one node. Each field has few possible values, so that
// many pairs differ in only a few fields.
func drawRec(rng *rand.Rand) *liveness.Rec {
	return &liveness.Rec{
		Node: "n", UID: liveness.UID{byte(rng.IntN(2))}, Born: uint64(rng.IntN(2)), Epoch: 1 + uint64(rng.IntN(2)),
		Inc: uint32(rng.IntN(3)), Status: liveness.Status(rng.IntN(4)), Addr: []string{"a", "b"}[rng.IntN(2)],
	}
}

// Records must be totally ordered, or members that received the same records would never
// converge. A node's latest statement must win: Left supersedes everything else in its
// epoch, and a refutation supersedes a suspicion.
func order(seed uint64) string {
	rng := rand.New(rand.NewPCG(seed, 3))
	for range 20_000 {
		a, b, c := drawRec(rng), drawRec(rng), drawRec(rng)
		same := a.Hash() == b.Hash()
		switch {
		case same && (a.Newer(b) || b.Newer(a)), !same && a.Newer(b) == b.Newer(a):
			return fmt.Sprintf("%+v and %+v have no order", a, b)
		case a.Newer(b) && b.Newer(c) && !a.Newer(c):
			return fmt.Sprintf("%+v, %+v and %+v are a circle", a, b, c)
		}
		if a.Epoch != b.Epoch || a.UID != b.UID {
			continue
		}
		left := a.Status == liveness.Left && b.Status != liveness.Left
		objects := (a.Status == liveness.Left) == (b.Status == liveness.Left) && a.Inc > b.Inc
		if (left || objects) && !a.Newer(b) {
			return fmt.Sprintf("%+v does not win over %+v", a, b)
		}
	}
	return ""
}

func TestOrder(t *testing.T) {
	if broken := order(1); broken != "" {
		t.Error(broken)
	}
	a, b := liveness.Rec{Node: "n", UID: liveness.UID{1}, Inc: 9}, liveness.Rec{Node: "n", UID: liveness.UID{2}}
	if a.Newer(&b) || !b.Newer(&a) {
		t.Error("of two processes in one epoch, the one with the greater UID must win")
	}
}

func TestBoot(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	now := time.UnixMilli(5000)
	first := liveness.Boot(now, liveness.Rec{Node: "a", Addr: "x"}, rng)
	if first.Epoch != 5000 || first.Born != 5000 || first.UID == (liveness.UID{}) || first.Addr != "x" {
		t.Errorf("a first life begins with %+v", first)
	}
	first.Inc, first.Status = 7, liveness.Left
	tests := []struct {
		name  string
		now   time.Time
		epoch uint64
	}{
		{"later", now.Add(time.Second), 6000},
		{"in the same millisecond", now, 5001},
		{"with a clock that was set back", now.Add(-time.Second), 5001},
		{"with that clock a little later", now.Add(-750 * time.Millisecond), 5251},
		{"with a clock before 1970", time.Unix(-9, 0), 5002},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := liveness.Boot(tt.now, first, rng)
			if r.Epoch != tt.epoch || r.UID != first.UID || r.Inc != 0 || r.Status != liveness.Alive {
				t.Errorf("got %+v, want epoch %d and the same UID", r, tt.epoch)
			}
		})
	}
}

func TestParseRec(t *testing.T) {
	whole := liveness.AppendRec(nil, &liveness.Rec{Node: "a", Epoch: 300, Addr: "b", Zone: "c", Meta: []byte("d")})
	with := func(r liveness.Rec) []byte { return liveness.AppendRec(nil, &r) }
	long := func(n int) string { return strings.Repeat("x", n) }
	tests := []struct {
		name string
		data []byte
		ok   bool
	}{
		{"whole", whole, true},
		{"longest", with(liveness.Rec{
			Node: long(liveness.NodeMax), Addr: long(liveness.AddrMax), Zone: long(liveness.ZoneMax), Meta: []byte(long(liveness.MetaMax)),
		}), true},
		{"the greatest numbers", with(liveness.Rec{Node: "a", Born: 1<<64 - 1, Epoch: 1 << 62, Inc: 1<<32 - 1, Status: liveness.Left}), true},
		{"no bytes", nil, false},
		{"cut short", whole[:len(whole)-1], false},
		{"too long", append(whole[:len(whole):len(whole)], 0), false},
		{"another version", append([]byte{2}, whole[1:]...), false},
		{"no id", with(liveness.Rec{}), false},
		{"an id that is too long", with(liveness.Rec{Node: long(liveness.NodeMax + 1)}), false},
		{"an id that is not UTF-8", with(liveness.Rec{Node: "\xff"}), false},
		{"an address that is too long", with(liveness.Rec{Node: "a", Addr: long(liveness.AddrMax + 1)}), false},
		{"a zone that is too long", with(liveness.Rec{Node: "a", Zone: long(liveness.ZoneMax + 1)}), false},
		{"metadata that are too long", with(liveness.Rec{Node: "a", Meta: []byte(long(liveness.MetaMax + 1))}), false},
		{"an unknown status", with(liveness.Rec{Node: "a", Status: 4}), false},
		{"an epoch that nothing could be above", with(liveness.Rec{Node: "a", Epoch: 1<<62 + 1}), false},
		{"a length that lies", []byte{1, 0xff, 0xff, 0xff, 0xff, 7}, false},
		{"a number that is longer than it must be", append([]byte{1, 0x81, 0}, whole[2:]...), false},
		{"a length of 200 in three bytes", slices.Concat([]byte{1, 200 | 0x80, 1 | 0x80, 0}, make([]byte, 200+23)), false},
	}
	for cut := range whole {
		if r, err := liveness.ParseRec(whole[:cut]); err == nil {
			t.Errorf("%d of %d bytes are %+v", cut, len(whole), r)
		}
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r, err := liveness.ParseRec(tt.data)
			if (err == nil) != tt.ok || err != nil && !errors.Is(err, liveness.ErrRec) {
				t.Fatalf("ParseRec returns %v", err)
			}
			if err == nil && string(liveness.AppendRec(nil, r)) != string(tt.data) {
				t.Errorf("%+v is encoded in another way", r)
			}
		})
	}
}

// FuzzParseRec checks that an accepted record has exactly one encoding, since members
// compare tables by the hashes of encodings. The record must also be within the size
// limits, or it could fill a message.
func FuzzParseRec(f *testing.F) {
	f.Add([]byte(nil))
	f.Add([]byte{1, 0x80, 0})                         // an overlong encoding of a length
	f.Add([]byte{1, 0xff, 0xff, 0xff, 0xff, 0x0f, 1}) // a length beyond the end of the input
	f.Add(liveness.AppendRec(nil, &liveness.Rec{
		Node: "n1", UID: liveness.UID{1, 2}, Born: 1 << 40, Epoch: 1 << 41, Inc: 3, Status: liveness.Down,
		Addr: "10.0.0.1:7022", Zone: "z", Meta: []byte{0xff},
	}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := liveness.ParseRec(data)
		if err != nil {
			return
		}
		if again := liveness.AppendRec(nil, r); string(again) != string(data) {
			t.Errorf("%x is encoded again as %x", data, again)
		}
		if len(data) > 64+liveness.NodeMax+liveness.AddrMax+liveness.ZoneMax+liveness.MetaMax {
			t.Errorf("accepts %d bytes", len(data))
		}
		if r.Node == "" || r.Status > liveness.Left {
			t.Errorf("accepts %+v", r)
		}
	})
}

// The message codec encodes records through MarshalBinary and UnmarshalBinary.
func TestRecBinary(t *testing.T) {
	r := liveness.Rec{Node: "a", UID: liveness.UID{0xab}, Epoch: 3, Status: liveness.Left}
	data, err := r.MarshalBinary()
	var again liveness.Rec
	if err == nil {
		err = again.UnmarshalBinary(data)
	}
	if err != nil || again.Hash() != r.Hash() {
		t.Errorf("%+v becomes %+v, %v", r, again, err)
	}
	if err := again.UnmarshalBinary(data[1:]); !errors.Is(err, liveness.ErrRec) || again.Node != "a" {
		t.Errorf("a bad encoding gives %+v, %v", again, err)
	}
	if got := fmt.Sprintf("%v %v %v", r.UID, r.Status, liveness.Status(9)); got != "ab000000000000000000000000000000 left unknown" {
		t.Errorf("it is shown as %s", got)
	}
}
