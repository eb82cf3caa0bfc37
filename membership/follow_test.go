package membership_test

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A follower looks up the owners of some keys at each change of the ring.
type follower struct {
	node *membership.Cluster

	mu     sync.Mutex
	owners []string
	sizes  []int // of the rings that were yielded
}

func (s *site) follow(node *membership.Cluster) *follower {
	changes := node.RingChanges(s.Context())
	f := &follower{node: node, owners: someOwners(node)}
	go func() {
		for _, after := range changes {
			f.mu.Lock()
			f.owners, f.sizes = someOwners(node), append(f.sizes, after.Len())
			f.mu.Unlock()
		}
	}()
	return f
}

func someOwners(node *membership.Cluster) (ids []string) {
	for key := range 20 {
		ids = append(ids, node.Owner(strconv.Itoa(key)))
	}
	return ids
}

// wantCurrent checks that f has its node's owners, and has seen rings of the given sizes.
func (s *site) wantCurrent(f *follower, sizes ...int) {
	s.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if want := someOwners(f.node); !slices.Equal(f.owners, want) || !slices.Equal(f.sizes, sizes) {
		s.Errorf("%s: got the owners %q after rings of %v members, want %q after %v", f.node.ID(), f.owners, f.sizes, want, sizes)
	}
}

func TestFollowerLearnsItsKeysWhenItsNodeHasJoined(t *testing.T) {
	onSite(t, func(s *site) {
		seeds := []string{"a:7022"}
		a := s.follow(s.start("a", membership.Config{ID: "a", Join: seeds}))
		elapse(5 * time.Second) // its wait for former members ends without any input
		s.wantCurrent(a, 1)

		b := s.follow(s.start("b", membership.Config{ID: "b", Join: seeds}))
		elapse(time.Second)
		s.wantCurrent(a, 1, 2)
		s.wantCurrent(b, 2)
	})
}

func TestFirstChangeHasADeltaInEachLayout(t *testing.T) {
	for _, layout := range []hashring.Layout{hashring.V1, hashring.Clusterluck} {
		onSite(t, func(s *site) {
			config := membership.Config{ID: "a", Join: []string{"a:7022"}}
			config.Layout.Rule = layout
			for before, after := range s.start("a", config).RingChanges(s.Context()) {
				if _, err := hashring.Diff(before, after); err != nil || before.Len() != 0 {
					s.Errorf("%v: got %v for a change from %d nodes", layout, err, before.Len())
				}
				break
			}
		})
	}
}

// Two newcomers have only each other, and wait for a seed that never answers.
func TestFollowerLearnsItsKeysWhenTheSearchEnds(t *testing.T) {
	onSite(t, func(s *site) {
		s.network.Host("silent")
		s.network.Set(transporttest.Any, "silent", transporttest.Faults{Cut: true})
		seeds := []string{"a:7022", "b:7022", "silent:7022"}
		a := s.follow(s.start("a", membership.Config{ID: "a", Join: seeds}))
		s.start("b", membership.Config{ID: "b", Join: seeds})
		for range 200 {
			elapse(100 * time.Millisecond)
			synctest.Wait()
			if a.node.Owner("key") != "" {
				s.wantCurrent(a, 2)
				return
			}
		}
		s.Error("the search never ended")
	})
}

func TestFollowerLearnsItsKeysAfterALaterMeeting(t *testing.T) {
	for delay, sizes := range map[time.Duration][]int{time.Millisecond: {3}, 700 * time.Millisecond: {1, 3}} {
		onSite(t, func(s *site) {
			s.start("a", membership.Config{ID: "a"})
			s.start("b", membership.Config{ID: "b", Join: []string{"a:7022"}})
			c := s.follow(s.start("c", membership.Config{ID: "c"}))
			elapse(time.Second)

			slow := transporttest.Faults{DelayMin: delay, DelayMax: delay}
			s.network.Set("c", transporttest.Any, slow)
			s.network.Set(transporttest.Any, "c", slow)
			if err := c.node.Meet(s.Context(), "a:7022"); err != nil {
				s.Fatal(err)
			}
			elapse(time.Second)
			s.wantCurrent(c, sizes...)
		})
	}
}

func TestSoleNodeWaitsOnlyIfItMayHaveHadMembers(t *testing.T) {
	onSite(t, func(s *site) {
		config := membership.Config{ID: "a", Join: []string{"a:7022"}, Dir: s.TempDir(), Profile: membership.WAN}
		first := s.start("a", config)
		synctest.Wait()
		if err := first.CheckRouting(); !errors.Is(err, membership.ErrTooFewMembers) {
			s.Errorf("with an empty directory: got %v, want ErrTooFewMembers", err)
		}
		if err := callKey(first); errors.Is(err, membership.ErrTooFewMembers) {
			s.Errorf("a request without a deadline has not outlasted the wait: %v", err)
		}
		synctest.Wait()
		first.Close()

		second := s.start("a", config)
		synctest.Wait()
		if err := second.CheckRouting(); err != nil {
			s.Errorf("after a restart: %v", err)
		}
	})
}
