package seeds_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/search"
	"github.com/clusterluck/clusterluck/membership/internal/seeds"
)

var errSilent = errors.New("no answer")

// A node is a standalone node whose attempts all fail after a delay.
type node struct {
	delay time.Duration

	mu         sync.Mutex
	open, peak int
}

func (n *node) Filter(context.Context) (replica.SeedFilter, bool) { return replica.SeedFilter{}, true }
func (n *node) Record(string) (*liveness.Rec, bool)               { return nil, false }
func (n *node) Refresh()                                          {}
func (n *node) Alone() bool                                       { return true }

func (n *node) Rejoin(ctx context.Context, _ string, _ bool) (string, error) {
	n.count(1)
	defer n.count(-1)
	select {
	case <-time.After(n.delay):
	case <-ctx.Done():
	}
	return "", errSilent
}

func (n *node) count(change int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.open += change
	n.peak = max(n.peak, n.open)
}

// runSearch runs a newcomer's search of count seeds until stop is called.
func runSearch(t *testing.T, n *node, count int) (s *seeds.Search, stop func()) {
	var addrs []string
	for i := range count {
		addrs = append(addrs, fmt.Sprintf("seed%d:1", i))
	}
	finder, err := discovery.New(discovery.Config{Seeds: addrs, Verbatim: true})
	if err != nil {
		t.Fatal(err)
	}
	s = seeds.New(finder, search.Config{Addr: "self:1", Newcomer: true, Period: time.Second})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx, n, slog.New(slog.DiscardHandler)) })
	return s, func() {
		cancel()
		running.Wait()
	}
}

func TestSilentSeedsAreDialedInParallelUpToALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{delay: 5 * time.Second}
		s, stop := runSearch(t, n, 100)
		time.Sleep(6 * time.Second)
		stop()
		if n.peak != 32 || n.open != 0 {
			t.Errorf("%d attempts ran at once and %d outlived Run, want 32 and 0", n.peak, n.open)
		}
		if !errors.Is(s.Err(), errSilent) {
			t.Errorf("Err() = %v, want the failure of an attempt", s.Err())
		}
	})
}

func TestEndOfFirstSearch(t *testing.T) {
	tests := []struct {
		name                   string
		delay                  time.Duration // of each attempt
		act                    func(*seeds.Search)
		wait                   time.Duration
		searching, established bool
	}{
		{"no contact", time.Second, func(*seeds.Search) {}, time.Minute, true, false},
		{"a seed may still answer", time.Hour, (*seeds.Search).NoteContact, 14 * time.Second, true, false},
		{"every seed has failed", time.Second, (*seeds.Search).NoteContact, 5 * time.Second, false, false},
		{"the time limit has passed", time.Hour, (*seeds.Search).NoteContact, 15 * time.Second, false, true},
		{"an established member's ring has arrived", time.Hour, (*seeds.Search).Vouch, 0, false, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, stop := runSearch(t, &node{delay: tt.delay}, 3)
				defer stop()
				tt.act(s)
				time.Sleep(tt.wait)
				if s.Searching() != tt.searching || s.Established() != tt.established {
					t.Errorf("searching %v and established %v, want %v and %v", s.Searching(), s.Established(), tt.searching, tt.established)
				}
			})
		})
	}
}

func TestNodeWithoutSeedsIsEstablished(t *testing.T) {
	if s := seeds.New(nil, search.Config{Addr: "self:1", Newcomer: true, Period: time.Second}); s.HasSeeds() || s.Searching() || !s.Established() {
		t.Errorf("has seeds %v, searching %v, established %v", s.HasSeeds(), s.Searching(), s.Established())
	}
}
