package compat_test

import (
	"encoding"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// keyIsOwner is a Picker that assigns each key to the node of the same name.
type keyIsOwner struct{}

func (keyIsOwner) Owner(key string) (string, bool) { return key, key != "" }

func TestShardsFailOverToTheReplicasOfAPartition(t *testing.T) {
	table, err := hashring.NewPartitionTable(hashring.NodesOf("a", "b", "c"), 12, 2)
	if err != nil {
		t.Fatal(err)
	}
	shards := compat.NewShards(table, []string{"b", "c"})
	for key := range strings.SplitSeq("abcdefghijklmnopqrstuvwxyz", "") {
		live := slices.DeleteFunc(table.AppendReplicas(nil, table.Partition(key)), func(id string) bool { return id == "a" })
		if got := shards.Get(key); got != live[0] {
			t.Errorf("Get(%q) = %q, want the first live replica %q", key, got, live[0])
		}
	}
}

func TestSelector(t *testing.T) {
	// The host name cannot be resolved, and "d" shares the server of "a".
	addrs := map[string]string{"b": "/run/b.sock", "a": "cache.invalid:11211", "c": "[::1]:1", "d": "cache.invalid:11211"}
	s, err := compat.NewSelector(keyIsOwner{}, addrs)
	if err != nil {
		t.Fatal(err)
	}
	clear(addrs)

	var each []net.Addr
	var names []string
	err = s.Each(func(a net.Addr) error {
		each, names = append(each, a), append(names, a.Network()+" "+a.String())
		return nil
	})
	if want := []string{"tcp cache.invalid:11211", "unix /run/b.sock", "tcp [::1]:1"}; err != nil || !slices.Equal(names, want) {
		t.Fatalf("Each visits %q and returns %v, want %q", names, err, want)
	}
	for key, want := range map[string]net.Addr{"a": each[0], "b": each[1], "c": each[2], "d": each[0]} {
		if got, err := s.PickServer(key); got != want || err != nil {
			t.Errorf("PickServer(%q) = %v, %v; want a value equal to %v", key, got, err, want)
		}
	}
	for key, want := range map[string]error{"": compat.ErrNoOwner, "e": hashring.ErrUnknown} {
		if got, err := s.PickServer(key); got != nil || !errors.Is(err, want) {
			t.Errorf("PickServer(%q) = %v, %v; want %v", key, got, err, want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { _, _ = s.PickServer("a") }); n != 0 {
		t.Errorf("PickServer allocates %v times, want 0", n)
	}
	stop, calls := errors.New("stop"), 0
	if err := s.Each(func(net.Addr) error { calls++; return stop }); err != stop || calls != 1 {
		t.Errorf("Each returns %v after %d calls, want the error of the first", err, calls)
	}
}

func TestNewSelectorRejectsInvalidArguments(t *testing.T) {
	for _, addr := range []string{"", "host", "host:", "::1", "b.sock"} {
		if _, err := compat.NewSelector(keyIsOwner{}, map[string]string{"a": addr}); !errors.Is(err, hashring.ErrOptions) {
			t.Errorf("NewSelector with the address %q = %v, want ErrOptions", addr, err)
		}
	}
	if _, err := compat.NewSelector(nil, nil); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("NewSelector without a Picker = %v, want ErrOptions", err)
	}
}

func TestShardsFollowARing(t *testing.T) {
	var ring hashring.Ring
	shards := compat.Shards{Picker: &ring}
	before := shards.Get("key")
	if err := ring.Add(hashring.Node{ID: "a"}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%q, then %q", before, shards.Get("key")); got != `"", then "a"` {
		t.Errorf(`Get = %s; want "", then "a"`, got)
	}
}

func TestNewShardsSelectsOnlyKnownNames(t *testing.T) {
	ring, _ := hashring.FromIDs("a", "b")
	before, shards := ring.Snapshot(), compat.NewShards(ring, []string{"b", "a"})
	if err := ring.Add(hashring.Node{ID: "new"}); err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		key := fmt.Sprint(i)
		if want, _ := before.Owner(key); shards.Get(key) != want {
			t.Fatalf("Get(%q) = %q, want the previous owner %q", key, shards.Get(key), want)
		}
	}
	if got := compat.NewShards(ring, nil).Get("key"); got != "" {
		t.Errorf("Get without live shards = %q", got)
	}
	if s := compat.NewShards(keyIsOwner{}, []string{"a"}); s.Get("a") != "a" || s.Get("b") != "" {
		t.Errorf(`Get = %q and %q, want "a" and ""`, s.Get("a"), s.Get("b"))
	}
	ring.Remove("new")
	if n := testing.AllocsPerRun(10, func() { shards.Get("key") }); n != 0 {
		t.Errorf("Get allocates %v times, want 0", n)
	}
}

func TestEachReachesEveryLiveServer(t *testing.T) {
	nodes := hashring.NodesOf("b", "c")
	ring, _ := hashring.New(hashring.Options{}, nodes...)
	table, _ := compat.New(compat.Options{Scheme: compat.Nginx}, nodes...)
	partitions, _ := hashring.NewPartitionTable(nodes, 8, 1)
	failures := []error{&net.OpError{Op: "dial", Err: errors.New("refused")}, io.EOF, errors.New("memcache: connect timeout to b:1")}
	for _, p := range []compat.Picker{ring, ring.Snapshot(), table, partitions} {
		s, _ := compat.NewSelector(p, map[string]string{"a": "a:1", "b": "b:1", "c": "c:1"})
		for _, failure := range failures {
			for down, want := range map[string]error{"a:1": nil, "b:1": failure} {
				visited := 0
				err := s.Each(func(a net.Addr) error {
					if visited++; a.String() == down {
						return failure
					}
					return nil
				})
				if err != want || visited != 3 {
					t.Errorf("%T with %s down: Each visits %d servers and returns %v, want 3 and %v", p, down, visited, err, want)
				}
			}
		}
		s, _ = compat.NewSelector(p, map[string]string{"b": "b:1"})
		if err := s.Each(func(net.Addr) error { return nil }); !errors.Is(err, hashring.ErrUnknown) {
			t.Errorf("%T with a node that has no address: Each = %v, want ErrUnknown", p, err)
		}
	}
}

func TestEncodersRejectTablesAndSelectors(t *testing.T) {
	type marshaler interface {
		encoding.TextMarshaler
		encoding.BinaryMarshaler
	}
	for _, v := range []marshaler{compat.Table{}, new(compat.Selector)} {
		toXML := func() ([]byte, error) { return xml.Marshal(v) }
		for _, marshal := range []func() ([]byte, error){v.MarshalText, v.MarshalBinary, toXML} {
			if data, err := marshal(); !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "encode the arguments") {
				t.Errorf("%T encodes as %q, %v; want ErrUnsupported with advice", v, data, err)
			}
		}
		// Package encoding/json replaces an error that wraps ErrUnsupported.
		if data, err := json.Marshal(v); err == nil {
			t.Errorf("JSON of %T = %s, want an error", v, data)
		}
	}
}
