package compat_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// keyIsOwner is a Picker that assigns each key to the node of the same name.
type keyIsOwner struct{}

func (keyIsOwner) Owner(key string) (string, bool) { return key, key != "" }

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
