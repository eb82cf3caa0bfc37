package hashring_test

import (
	"bytes"
	"encoding"
	"encoding/gob"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// through passes v, as a field of a struct, through every standard encoder, and gives
// each result to check.
func through[T any](v T, check func(encoder string, got T, err error)) {
	type document = struct {
		XMLName xml.Name `xml:"document"`
		V       T
	}
	for _, e := range []struct {
		name      string
		marshal   func(any) ([]byte, error)
		unmarshal func([]byte, any) error
	}{
		{"json", json.Marshal, json.Unmarshal},
		{"xml", xml.Marshal, xml.Unmarshal},
		{"gob", func(v any) ([]byte, error) {
			var b bytes.Buffer
			err := gob.NewEncoder(&b).Encode(v)
			return b.Bytes(), err
		}, func(data []byte, v any) error { return gob.NewDecoder(bytes.NewReader(data)).Decode(v) }},
	} {
		var got document
		data, err := e.marshal(document{V: v})
		if err == nil {
			err = e.unmarshal(data, &got)
		}
		check(e.name, got.V, err)
	}
}

func survives[T any](t *testing.T, v T) {
	t.Helper()
	through(v, func(encoder string, got T, err error) {
		if err != nil || !bytes.Equal(testenv.Must(json.Marshal(got)), testenv.Must(json.Marshal(v))) || len(testenv.Must(json.Marshal(v))) <= len("{}") {
			t.Errorf("%s of %T: got %v, %v; want %v", encoder, v, got, err, v)
		}
	})
}

// refuses reports whether err is the refusal of a marshaling method, with the given advice.
func refuses(err error, advice string) bool {
	return errors.Is(err, errors.ErrUnsupported) && strings.Contains(err.Error(), advice)
}

type marshaler interface {
	encoding.TextMarshaler
	encoding.BinaryMarshaler
}

func isRejected[T marshaler](t *testing.T, v T) {
	t.Helper()
	const advice = "encode the arguments of its constructor"
	for _, method := range []func() ([]byte, error){v.MarshalText, v.MarshalBinary} {
		if _, err := method(); !refuses(err, advice) {
			t.Errorf("a method of %T: got %v, want ErrUnsupported with advice", v, err)
		}
	}
	// Package encoding/json replaces an error that wraps ErrUnsupported.
	if data, err := json.Marshal(v); err == nil {
		t.Errorf("json of %T: got %s, want an error", v, data)
	}
	through(v, func(encoder string, _ T, err error) {
		if encoder != "json" && !refuses(err, advice) {
			t.Errorf("%s of %T: got %v, want ErrUnsupported with advice", encoder, v, err)
		}
	})
}

func TestStandardEncodersLoseNothing(t *testing.T) {
	nodes := []hashring.Node{{ID: "b<&\x01\uffff", Weight: 2, Meta: "\xff"}, {ID: "a\ufffe", Zone: "z"}}
	r, table, anchor := newRing(t, hashring.Options{Probes: 2}, nodes...), partitionTable(t, nodes, 8, 2), testenv.Must(hashring.NewAnchor(8, 5))
	testenv.Must(0, anchor.Remove(1))
	survives(t, r)
	survives(t, r.Snapshot())
	survives(t, *r.Snapshot())
	survives(t, table)
	survives(t, *table)
	survives(t, seededTable(t, nodes, 8, 2, 1<<64-1))
	survives(t, new(hashring.PartitionTable))
	survives(t, anchor)
	survives(t, *anchor)
	survives(t, new(hashring.Anchor))
	survives(t, *testenv.Must(hashring.NewJump(7)))
	survives(t, hashring.Options{Layout: hashring.Clusterluck, Points: 3})
	survives(t, hashring.Move{First: 1, Last: 2, From: "a", To: "b"})
	isRejected(t, *testenv.Must(hashring.NewRendezvous(nodes)))
	isRejected(t, *testenv.Must(hashring.NewMaglev(nodes, 7)))
	isRejected(t, *testenv.Must(hashring.NewMultiProbe(nodes, 0)))
	isRejected(t, testenv.Must(hashring.NewBounded(r, 2)))

	d := testenv.Must(hashring.Diff(ring(t, 2, 1).Snapshot(), ring(t, 3, 1).Snapshot()))
	through(d, func(encoder string, got *hashring.Delta, err error) {
		if _, err := testenv.Must(got, err).Moves(); !reflect.DeepEqual(got.Flows, d.Flows) || !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s of a Delta: got the flows %v, and %v from Moves", encoder, got.Flows, err)
		}
	})

	data, shared := testenv.Must(json.Marshal(r)), new(hashring.Ring).Snapshot()
	if err := shared.UnmarshalJSON(data); !refuses(err, "decode into a zero Snapshot") {
		t.Errorf("decoding into a shared snapshot = %v, want ErrUnsupported with advice", err)
	}
	if json.Unmarshal(data, shared) == nil {
		t.Error("encoding/json decodes into a shared snapshot")
	}
}

// An encoder cannot reach the methods of *Ring through a struct that it got by value.
func TestRingPassedByValueIsRejected(t *testing.T) {
	type config struct{ Ring hashring.Ring }
	c := new(config)
	testenv.Must(0, c.Ring.Add(hashring.Node{ID: "a"}))
	byValue := reflect.ValueOf(c).Elem().Interface() // go vet rejects a plain copy
	if _, err := xml.Marshal(byValue); !refuses(err, "use a *Ring") {
		t.Errorf("xml by value: got %v, want ErrUnsupported with advice", err)
	}
	for name, marshal := range map[string]func(any) ([]byte, error){"json": json.Marshal, "xml": xml.Marshal} {
		if data, err := marshal(byValue); err == nil {
			t.Errorf("%s by value: got %s, want an error", name, data)
		}
		if data, err := marshal(c); err != nil || !bytes.Contains(data, []byte("fingerprint")) {
			t.Errorf("%s by pointer: got %s, %v; want the ring", name, data, err)
		}
	}
}

// The encoding drops the part of the history that was undone, which must not matter.
func TestDecodedAnchorContinuesAlike(t *testing.T) {
	rng, a := rand.New(rand.NewPCG(1, 2)), testenv.Must(hashring.NewAnchor(12, 7))
	for range 1000 {
		var b hashring.Anchor
		testenv.Must(0, b.UnmarshalJSON(testenv.Must(a.MarshalJSON())))
		if node := rng.IntN(12); a.Has(node) {
			testenv.Must(0, errors.Join(a.Remove(node), b.Remove(node)))
		} else if x, y := testenv.Must(a.Add()), testenv.Must(b.Add()); x != y {
			t.Fatalf("Add = %d after decoding, want %d", y, x)
		}
		for range 50 {
			if h := rng.Uint64(); a.Locate(h) != b.Locate(h) {
				t.Fatalf("%s: Locate(%#x) = %d after decoding, want %d", testenv.Must(a.MarshalJSON()), h, b.Locate(h), a.Locate(h))
			}
		}
	}
}

func TestNumberedEncodingsAreFrozen(t *testing.T) {
	a := testenv.Must(hashring.NewAnchor(8, 5))
	testenv.Must(0, errors.Join(a.Remove(1), a.Remove(3)))
	const want = `[{"version":1,"capacity":8,"nodes":5,"removed":[1,3]},{"version":1,"nodes":7}]`
	if got := testenv.Must(json.Marshal([]any{a, testenv.Must(hashring.NewJump(7))})); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPrintingShowsNodes(t *testing.T) {
	nodes := []hashring.Node{{ID: "b", Weight: 2, Zone: "z", Meta: "secret"}, {ID: "a"}, {ID: "c\x1b"}}
	for want, v := range map[string]any{
		`ring of 0 nodes`: new(hashring.Ring),
		`ring of 3 nodes: a, b (weight 2, zone z), "c\x1b"`:    newRing(t, hashring.Options{}, nodes...),
		`ring (layout v1, points 3, probes 1) of 1 node: a`:    snapshotOf(t, hashring.Options{Points: 3}, nodes[1]),
		`table (partitions 4, replicas 2) of 1 node: "a, (b)"`: partitionTable(t, hashring.NodesOf("a, (b)"), 4, 2),
		`table (partitions 4, replicas 2, seed 7) of 0 nodes`:  seededTable(t, nil, 4, 2, 7),
	} {
		if got := fmt.Sprint(v); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := ring(t, 103, 1).String(); !strings.HasSuffix(got, ", and 3 more") || strings.Count(got, ",") != 100 {
		t.Errorf("a ring of 103 nodes prints as %s", got)
	}
}
