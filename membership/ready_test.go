package membership_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// callKey calls a server that no node runs, so only the kind of error matters.
func callKey(n *membership.Cluster) error {
	_, err := membership.CallKey[string](context.Background(), n, membership.KeyCall{Key: "k", Server: "none", Event: "do"})
	return err
}

func TestFormerMemberRoutesNoKeys(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n2"))
		_, err := w.Node("n3").Leave(w.Context())
		w.ok("leave", err)
		elapse(time.Second)
		for _, id := range []string{"n2", "n3"} {
			n := w.Node(id)
			_, err := membership.Operator{Kernel: n.Kernel(), Node: id}.Owners(w.Context(), "k", 1)
			for _, err := range []error{err, callKey(n), n.CheckRouting()} {
				if !errors.Is(err, membership.ErrOut) {
					t.Errorf("%s: got %v, want ErrOut", id, err)
				}
			}
			w.meet(id, "n1")
			w.ok("routing after a meeting", n.CheckRouting())
		}
	})
}

// A meeting loads the ring again, during which the one that the member has stays valid.
func TestMemberRoutesDuringAMeeting(t *testing.T) {
	onSite(t, func(s *site) {
		s.start("a", membership.Config{ID: "a"})
		b := s.start("b", membership.Config{ID: "b"})
		s.network.Set("a", "b", transporttest.Faults{DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
		if err := errors.Join(b.Meet(s.Context(), "a:7022"), b.CheckRouting()); err != nil {
			s.Fatal(err)
		}

		together(func() {
			if err := b.Meet(s.Context(), "a:7022"); err != nil {
				t.Error(err)
			}
		}, func() {
			for range 100 {
				elapse(5 * time.Millisecond)
				if err := b.CheckRouting(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	})
}

func TestMeetReturnsWithTheWholeRing(t *testing.T) {
	onSite(t, func(s *site) {
		a := s.start("a", membership.Config{ID: "a"})
		nodes := []membership.Node{{ID: "a", Addr: "a:7022"}}
		for i := range 700 { // more than a Welcome holds
			id := "x" + strconv.Itoa(i)
			nodes = append(nodes, membership.Node{ID: id, Addr: id + ":7022"})
		}
		b, c := s.start("b", membership.Config{ID: "b"}), s.start("c", membership.Config{ID: "c"})
		if err := errors.Join(a.Insert(s.Context(), nodes...), b.Meet(s.Context(), c.Addr())); err != nil {
			s.Fatal(err)
		}

		s.network.Set("a", "b", transporttest.Faults{DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
		err := b.Meet(s.Context(), a.Addr())
		if got, want := len(b.Members()), len(nodes)+2; err != nil || got != want {
			t.Errorf("got %d members and the error %v, want %d", got, err, want)
		}
	})
}

// The members route keys to a newcomer at once, so it must not wait for its other seeds.
func TestNewMemberRoutesDespiteASilentSeed(t *testing.T) {
	onSite(t, func(s *site) {
		s.start("a", membership.Config{ID: "a"})
		s.network.Host("b")
		s.network.Host("silent")
		s.network.Cut("b", "silent")
		b := s.start("b", membership.Config{ID: "b", Join: []string{"a:7022", "silent:7022"}})
		elapse(200 * time.Millisecond)
		if err := b.CheckRouting(); err != nil || b.Alone() {
			t.Errorf("CheckRouting = %v, and Alone = %t", err, b.Alone())
		}
	})
}

func TestMinMembers(t *testing.T) {
	onSite(t, func(s *site) {
		c := membership.Config{ID: "a", Dir: t.TempDir(), MinMembers: 2}
		a := s.start("a", c)
		want := func(when string, enough bool) {
			t.Helper()
			if err := callKey(a); errors.Is(err, membership.ErrTooFewMembers) == enough {
				t.Errorf("%s: CallKey returned %v", when, err)
			}
			if got := converges(a, time.Second); got != enough {
				t.Errorf("%s: converged is %v, want %v", when, got, enough)
			}
		}
		want("standalone", false)
		b := s.start("b", membership.Config{ID: "b", Join: []string{"a:7022"}})
		s.wantAlive(5*time.Second, 2, a, b)
		want("joined", true)
		s.network.Cut("a", "b")
		a.Close()
		a = s.start("a", c)
		want("restarted with a record of a live member", false)
		s.network.Heal("a", "b")
		elapse(time.Minute)
		want("healed", true)
		b.Close()
		elapse(time.Second)
		want("the other member stopped", false)
	})
}

func (r *record) logger() *slog.Logger { return slog.New(slog.NewTextHandler(r, nil)) }

// wantLogged checks how often a phrase was logged.
func (r *record) wantLogged(t *testing.T, phrase string, want int) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Count(r.text.String(), phrase); got != want {
		t.Errorf("%q was logged %d times, want %d:\n%.2000s", phrase, got, want, r.text.String())
	}
}

func TestIgnoredZoneAndWeightAreLogged(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		onSite(t, func(s *site) {
			var log record
			a := s.start("a", membership.Config{ID: "a"})
			c := membership.Config{ID: "b", Dir: dir, Join: []string{"a:7022"}, Zone: "east", Weight: 2, Logger: log.logger()}
			for range 2 {
				b := s.start("b", c)
				s.wantAlive(5*time.Second, 2, b, a)
				b.Close()
			}
			log.wantLogged(t, "differs", 0)
			c.Zone, c.Weight = "west", 5
			s.start("b", c)
			elapse(time.Minute)
			log.wantLogged(t, "configured=west ring=east", 1)
			log.wantLogged(t, "configured=5 ring=2", 1)
		})
	}
}

func TestZonesThatLookAlikeAreLoggedOnce(t *testing.T) {
	onSite(t, func(s *site) {
		var log record
		s.start("a", membership.Config{ID: "a", Zone: "east", Logger: log.logger()})
		for i, zone := range []string{"west", "East", "north"} {
			id := string(rune('b' + i))
			s.start(id, membership.Config{ID: id, Zone: zone, Join: []string{"a:7022"}})
			elapse(10 * time.Second)
			log.wantLogged(t, "zones differ only in case", min(i, 1))
		}
	})
}

func TestEndOfContextIsLogged(t *testing.T) {
	onSite(t, func(s *site) {
		var log record
		s.start("a", membership.Config{ID: "a", Logger: log.logger()}).Close()
		ctx, cancel := context.WithCancelCause(s.Context())
		_, err := membership.Start(ctx, membership.Config{
			ID: "b", Addr: "b:7022", Cookie: cookie, Network: s.network.Host("b"), Logger: log.logger(),
		})
		if err != nil {
			t.Error(err)
		}
		cancel(errors.New("startup deadline"))
		elapse(time.Minute)
		log.wantLogged(t, "context passed to Start ended", 1)
		log.wantLogged(t, `cause="startup deadline"`, 1)
	})
}

func TestBadAdvertisedAddressesAreLogged(t *testing.T) {
	for _, tt := range []struct {
		advertise          string
		shared, undialable int
	}{
		{"b:7022", 0, 0},
		{"alias:7022", 0, 0},
		{"a:7022", 1, 0},
		{"b:7023", 0, 1},
		{"nowhere:7022", 0, 1},
	} {
		t.Run(tt.advertise, func(t *testing.T) {
			onSite(t, func(s *site) {
				var log record
				s.names.Store("alias:7022", "b:7022")
				a := s.start("a", membership.Config{ID: "a", Logger: log.logger()})
				b := s.start("b", membership.Config{ID: "b", Advertise: tt.advertise, Join: []string{"a:7022"}})
				s.wantAlive(5*time.Second, 2, a, b)
				before, _ := a.Kernel().Peer("b")
				elapse(5 * time.Minute)
				log.wantLogged(t, "advertises this node's address", tt.shared)
				log.wantLogged(t, "cannot be dialed", tt.undialable)
				log.wantLogged(t, "a subnet such as", tt.shared+tt.undialable)
				if after, _ := a.Kernel().Peer("b"); !after.Since.Equal(before.Since) {
					t.Error("the check replaced the link")
				}
			})
		})
	}
}
