package compat

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
)

// ErrNoOwner reports that the [Picker] of a [Selector] has no node for a key.
var ErrNoOwner = errors.New("no node owns the key")

// Shards adapts a [Picker] to the ConsistentHash interface of go-redis. Return it from
// RingOptions.NewConsistentHash. The client calls that function with the names of the
// live shards in no fixed order, so sort them before passing them to [New]. It strips
// hash tags before it calls Get.
type Shards struct{ Picker }

// Get returns the name of the shard that owns key, or "" if there is none.
func (s Shards) Get(key string) string {
	id, _ := s.Owner(key)
	return id
}

// A Selector adapts a [Picker] to the ServerSelector interface of gomemcache. Pass it
// to memcache.NewFromSelector. It is safe for concurrent use if its Picker is.
//
// The default selector of gomemcache is CRC-32 modulo the number of servers, so
// replacing it with any consistent placement moves most keys once.
type Selector struct {
	picker  Picker
	byID    map[string]net.Addr
	servers []net.Addr // distinct, in the order of their IDs
}

// NewSelector returns a Selector that sends each key to its owner in p. addrs maps node
// IDs to addresses: "host:port", or the path of a Unix socket, which must contain a
// slash. It is copied, so if p is a ring that changes, it must also list the nodes that
// will be added. Host names are not resolved until the client dials.
//
// The error wraps [hashring.ErrOptions] if p is nil or an address is invalid.
func NewSelector(p Picker, addrs map[string]string) (*Selector, error) {
	if p == nil {
		return nil, fmt.Errorf("compat: nil Picker: %w", hashring.ErrOptions)
	}
	s := &Selector{picker: p, byID: make(map[string]net.Addr, len(addrs))}
	seen := make(map[address]bool, len(addrs))
	for _, id := range slices.Sorted(maps.Keys(addrs)) {
		a := address{"unix", addrs[id]}
		if !strings.Contains(a.text, "/") {
			a.network = "tcp"
			if _, port, err := net.SplitHostPort(a.text); err != nil || port == "" {
				return nil, fmt.Errorf("compat: node %q: address %q: want host:port or a socket path: %w", id, a.text, hashring.ErrOptions)
			}
		}
		s.byID[id] = a
		if !seen[a] {
			seen[a] = true
			s.servers = append(s.servers, a)
		}
	}
	return s, nil
}

// PickServer returns the address of the owner of key. Results for the same server
// compare equal, which the client relies on to group the keys of a multi-get. It
// allocates only on error.
//
// The error wraps [ErrNoOwner] if no node owns key, and [hashring.ErrUnknown] if the
// owner has no address.
func (s *Selector) PickServer(key string) (net.Addr, error) {
	id, ok := s.picker.Owner(key)
	if !ok {
		return nil, fmt.Errorf("compat: %w", ErrNoOwner)
	}
	addr, ok := s.byID[id]
	if !ok {
		return nil, fmt.Errorf("compat: node %q has no address: %w", id, hashring.ErrUnknown)
	}
	return addr, nil
}

// Each calls f once for each distinct address passed to [NewSelector]. It stops at the
// first error and returns it.
func (s *Selector) Each(f func(net.Addr) error) error {
	for _, addr := range s.servers {
		if err := f(addr); err != nil {
			return err
		}
	}
	return nil
}

// An address is a comparable net.Addr that holds an unresolved name.
type address struct{ network, text string }

func (a address) Network() string { return a.network }
func (a address) String() string  { return a.text }
