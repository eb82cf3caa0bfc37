package entity

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// FuzzParseBatch checks that an accepted batch is within its limits and survives a round trip.
func FuzzParseBatch(f *testing.F) {
	valid := appendBatch(nil, batch{"a", "b", 1, []entry{{"key", "state", 5}, {"\xff", "\x00", 0}}})
	f.Add(valid)
	f.Add(valid[:len(valid)-1])
	f.Add([]byte(nil))
	f.Add(appendBatch(nil, batch{"a", "b", 1, []entry{{strings.Repeat("k", MaxKeyLen+1), "state", 0}}}))
	f.Add(appendBatch(nil, batch{"a", "b", 1, []entry{{"no state", "", 0}}}))
	f.Add(appendBatch(nil, batch{"a", "b", 1, []entry{{"negative age", "state", -1}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := parseBatch(data)
		if err != nil {
			return
		}
		for _, e := range b.entries {
			if CheckKey(e.key) != nil || e.state == "" || e.age < 0 {
				t.Fatalf("accepted the entry %+v", e)
			}
		}
		if again, err := parseBatch(appendBatch(nil, b)); err != nil || !reflect.DeepEqual(again, b) {
			t.Fatalf("round trip of %+v = %+v, %v", b, again, err)
		}
	})
}

// FuzzServerName checks that distinct keys have distinct, valid names with one label.
func FuzzServerName(f *testing.F) {
	f.Add("@", "%40")
	f.Add("\xff", "\xfe")
	f.Add(strings.Repeat("a", 252), strings.Repeat("a", 253))
	f.Fuzz(func(t *testing.T, a, b string) {
		for _, key := range []string{a, b} {
			name := serverName("k", key, "")
			if len(name) > wire.NameMax || !utf8.ValidString(name) || strings.Contains(name, "@") || genserver.Label(name) != "$k" {
				t.Fatalf("key %q has the invalid name %q", key, name)
			}
		}
		if a != b && serverName("k", a, "") == serverName("k", b, "") {
			t.Fatalf("keys %q and %q have the same name", a, b)
		}
	})
}

// Hosts of different releases exchange batches during a rolling upgrade.
func TestBatchEncodingIsStable(t *testing.T) {
	if got, want := appendBatch(nil, batch{"a", "b", 300, []entry{{"k", "st", 5}}}), "\x01a\x01b\xac\x02\x01k\x05\x02st"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLargestBatchFitsTheSmallestBodyMax(t *testing.T) {
	instance := strconv.FormatUint(1<<64-1, 36)
	body := appendBatch(nil, batch{instance, instance, 1<<64 - 1, []entry{{strings.Repeat("k", MaxKeyLen), strings.Repeat("s", MaxStateSize), 1<<63 - 1}}})
	if envelope := len(handoffEvent) + 8; len(body)+envelope > membership.MinBodyMax {
		t.Errorf("a batch of %d bytes does not fit", len(body))
	}
}

func TestBatchIsTakenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1).Node("n1")
		h, err := Start(t.Context(), c, Kind[int]{Name: "k", Init: func(context.Context, *Entity[int]) error { return nil }})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		send := func(body []byte) (handoffReply, error) {
			return genserver.Call[handoffReply](t.Context(), c.Kernel(), hostName("k"), handoffEvent, body)
		}
		for _, tt := range []struct {
			name, from, to string
			number         uint64
			took           bool
			total          uint64
		}{
			{"first", "a", h.instance, 2, true, 1},
			{"repeated", "a", h.instance, 2, true, 1},
			{"late", "a", h.instance, 1, false, 1},
			{"for an earlier instance", "a", "other", 3, false, 1},
			{"from a new instance", "b", h.instance, 1, true, 2},
		} {
			reply, _ := send(appendBatch(nil, batch{tt.from, tt.to, tt.number, []entry{{tt.name, "\x01", 0}}}))
			if reply.took(0) != tt.took || h.Stats().MovedIn != tt.total {
				t.Errorf("%s: took = %v with %d states in all, want %v and %d", tt.name, reply.took(0), h.Stats().MovedIn, tt.took, tt.total)
			}
		}
		if _, err := send([]byte{0xff}); !errors.Is(err, transport.ErrBadRequest) {
			t.Errorf("invalid batch: got error %v, want ErrBadRequest", err)
		}
	})
}

// A host that wrongly concludes that it gained nothing would create keys without settling.
func TestGainsMissesNoKey(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	ring := func() *hashring.Snapshot {
		nodes := []hashring.Node{{ID: "self", Weight: 1 + rng.IntN(2)}}
		for _, id := range []string{"a", "b"} {
			if w := rng.IntN(3); w > 0 {
				nodes = append(nodes, hashring.Node{ID: id, Weight: w})
			}
		}
		r, err := hashring.New(hashring.Options{Points: 8 + rng.IntN(5)/4}, nodes...)
		if err != nil {
			t.Fatal(err)
		}
		return r.Snapshot()
	}
	checked := 0
	for range 500 {
		before, after := ring(), ring()
		if gains("self", before, after) {
			continue
		}
		checked++
		delta, err := hashring.Diff(before, after)
		if err != nil {
			t.Fatal(err)
		}
		for _, flow := range delta.Flows {
			if flow.To == "self" {
				t.Fatalf("gains = false, but keys move: %+v", flow)
			}
		}
	}
	if checked == 0 {
		t.Error("gains was always true")
	}
}
