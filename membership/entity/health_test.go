package entity_test

//lint:file-ignore SA1019 Claim is deprecated, but must keep working.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A storeFault is a way in which a storeLink fails.
type storeFault struct {
	name          string
	reads, writes bool
	err           error  // nil for no reply
	cause         string // that errors and logs must contain
}

var (
	refusing  = &storeFault{"refused", true, true, fmt.Errorf("%w: connection refused", entity.ErrStore), "connection refused"}
	diskFull  = &storeFault{"disk full", false, true, errors.New("disk is full"), "disk is full"}
	readOnly  = &storeFault{"read-only", false, true, fmt.Errorf("%w: read-only", entity.ErrStore), "read-only"}
	blackhole = &storeFault{"blackhole", true, true, nil, "no reply from the store"}

	// The disk has room for the probes.
	nearlyFull = &storeFault{"disk nearly full", false, true, diskFull.err, diskFull.cause}

	// Like nearlyFull, with an error that names the key "ro".
	namingKey = &storeFault{"names a key", false, true, errors.New(`write "ro" to tally/ro: no room`), "no room"}

	// The store serves only the kinds that it was written for.
	ownKindsOnly = &storeFault{"own kinds only", true, true, errors.New("no such table"), "no such table"}

	storeFaults = []*storeFault{refusing, diskFull, readOnly, blackhole}
)

// A storeLink is one host's connection to a store. It has only the methods of a TxStore.
type storeLink struct {
	target atomic.Pointer[storetest.Memory]
	fault  atomic.Pointer[storeFault]
	ahead  atomic.Int64 // the offset of the store's clock
	writes atomic.Int64
}

func (l *storeLink) trip(ctx context.Context, kind string, write bool) error {
	select {
	case <-time.After(5 * time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}
	f := l.fault.Load()
	switch {
	case f == nil || write && !f.writes || !write && !f.reads, (f == nearlyFull || f == namingKey) && kind == "$store":
		return nil
	case f == ownKindsOnly && kind != "$store":
		return nil
	case f.err == nil:
		<-ctx.Done()
		return ctx.Err()
	}
	return f.err
}

// native returns a store with all methods of the link's present target, and with the link's faults.
func (l *storeLink) native() entity.Store {
	s := &faultyStore{Memory: l.target.Load()}
	return s.around(func(ctx context.Context, op storeOp, run func() error) error {
		if err := l.trip(ctx, strings.Join(op.kinds, ","), op.writes()); err != nil {
			return err
		}
		if op.writes() {
			l.writes.Add(1)
		}
		return run()
	})
}

func (l *storeLink) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	r, err := l.Fetch(ctx, kind, key)
	return r.State, r.Version, err
}

func (l *storeLink) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if err := l.trip(ctx, kind, true); err != nil {
		return 0, err
	}
	l.writes.Add(1)
	return l.target.Load().Swap(ctx, kind, key, old, state)
}

func (l *storeLink) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	if err := l.trip(ctx, kind, false); err != nil {
		return entity.Record{}, err
	}
	return l.target.Load().Fetch(ctx, kind, key)
}

func (l *storeLink) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	if err := l.trip(ctx, c.Kind, true); err != nil {
		return 0, err
	}
	l.writes.Add(1)
	if !c.Alarm.IsZero() { // the target has the host's clock
		c.Alarm = c.Alarm.Add(-time.Duration(l.ahead.Load()))
	}
	return l.target.Load().Commit(ctx, c)
}

func (l *storeLink) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	if err := l.trip(ctx, kind, false); err != nil {
		return nil, err
	}
	rows, err := l.target.Load().Claim(ctx, kind, limit)
	ahead := time.Duration(l.ahead.Load())
	for i, row := range rows {
		rows[i].Created, rows[i].Due = row.Created.Add(ahead), row.Due.Add(ahead)
	}
	return rows, err
}

func (l *storeLink) Backlog(ctx context.Context, kind string) (entity.Backlog, error) {
	if err := l.trip(ctx, kind, false); err != nil {
		return entity.Backlog{}, err
	}
	return l.target.Load().Backlog(ctx, kind)
}

// A linkedFixture is a fixture whose hosts have their own links to one store.
type linkedFixture struct {
	*fixture
	store *storetest.Memory
	links map[string]*storeLink
	log   sharedLog
}

type sharedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// count returns the number of lines that contain all the parts.
func (l *sharedLog) count(parts ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
lines:
	for line := range strings.Lines(l.text.String()) {
		for _, part := range parts {
			if !strings.Contains(line, part) {
				continue lines
			}
		}
		n++
	}
	return n
}

// withLinks runs test on n hosts of kind k, which use the native path.
func withLinks(t *testing.T, m model, n int, k entity.Kind[tally], test func(*testing.T, *linkedFixture)) {
	withLinksAs(t, (*storeLink).native, m, n, k, test)
}

// withMovableLinks is withLinks for a test that changes the target or the clock of a link. Its hosts use
// the adapter.
func withMovableLinks(t *testing.T, m model, n int, k entity.Kind[tally], test func(*testing.T, *linkedFixture)) {
	withLinksAs(t, func(l *storeLink) entity.Store { return l }, m, n, k, test)
}

func withLinksAs(t *testing.T, as func(*storeLink) entity.Store, m model, n int, k entity.Kind[tally], test func(*testing.T, *linkedFixture)) {
	lf := &linkedFixture{store: storetest.NewMemory(), links: make(map[string]*storeLink)}
	config := clustertest.Config{Node: func(c *membership.Config) { c.Logger = slog.New(slog.NewTextHandler(&lf.log, nil)) }}
	withCluster(t, config, m, 0, k, func(t *testing.T, f *fixture) {
		lf.fixture = f
		defer elapse(time.Minute) // lets the operations in a blackhole time out
		defer func() {
			for _, l := range lf.links {
				l.fault.Store(nil)
			}
		}()
		for i := range n {
			id := fmt.Sprint("n", i+1)
			f.kind.Store = as(lf.link(id, lf.store))
			if i == 0 {
				f.start(f.Add(id))
			} else {
				f.start(f.member(id))
			}
		}
		f.WaitAgree()
		elapse(time.Second)
		test(t, lf)
	})
}

func (f *linkedFixture) link(id string, target *storetest.Memory) *storeLink {
	l := new(storeLink)
	l.target.Store(target)
	f.links[id] = l
	return l
}

// copyOfStore returns a store that has the ID of f's, as one restored from a backup does.
func (f *linkedFixture) copyOfStore() *storetest.Memory {
	c := storetest.NewMemory()
	id, _, _ := f.store.Load(f.t.Context(), "$store", "id")
	if _, err := c.Swap(f.t.Context(), "$store", "id", 0, id); err != nil {
		f.t.Fatal(err)
	}
	return c
}

// load increments 12 keys from n1 once a second for d, and returns the errors.
func (f *linkedFixture) load(d time.Duration) (failures []error) {
	var mu sync.Mutex
	var callers sync.WaitGroup
	for i := range 12 {
		callers.Go(func() {
			for end := time.Now().Add(d); time.Now().Before(end); elapse(time.Second) {
				if _, err := f.callWithin(2*time.Second, "n1", fmt.Sprint("k", i), "inc", 0); err != nil {
					mu.Lock()
					failures = append(failures, err)
					mu.Unlock()
				}
			}
		})
	}
	callers.Wait()
	return failures
}

func (f *linkedFixture) wantNoFailures(when string, d time.Duration) {
	f.t.Helper()
	if failures := f.load(d); len(failures) > 0 {
		f.t.Errorf("%s, %d calls failed, such as: %v", when, len(failures), failures[0])
	}
}

func (f *linkedFixture) wantLines(want int, parts ...string) {
	f.t.Helper()
	if got := f.log.count(parts...); got != want {
		f.t.Errorf("got %d log lines with %q, want %d", got, parts, want)
	}
}

func eachModel(t *testing.T, test func(*testing.T, model)) {
	for _, m := range []model{initModel, methodModel} {
		t.Run(string(m), func(t *testing.T) { test(t, m) })
	}
}

func TestSharedOutageIsReportedAndMovesNoKey(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, fault := range append(storeFaults, nearlyFull) {
		t.Run(fault.name, func(t *testing.T) {
			eachModel(t, func(t *testing.T, m model) {
				withLinks(t, m, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
					f.wantNoFailures("before the outage", time.Second)
					for _, l := range f.links {
						l.fault.Store(fault)
					}
					f.load(30 * time.Second)
					failures := f.load(15 * time.Second)
					if len(failures) == 0 {
						t.Fatal("no call failed")
					}
					for _, err := range failures {
						if !strings.Contains(err.Error(), fault.cause) {
							t.Fatalf("the error does not name the cause: %v", err)
						}
						if fault.err != diskFull.err && !entity.SafeToRetry(err) {
							t.Fatalf("a call that had no effect is not safe to retry: %v", err)
						}
					}
					for id := range f.links {
						s := f.host(id).Stats()
						if !strings.Contains(s.StoreFault, fault.cause) || s.StoreErrors == 0 {
							t.Errorf("during the outage, %s reports %+v", id, s)
						}
						if want := fault.reads && m == methodModel; s.BacklogUnknown != want {
							t.Errorf("%s has BacklogUnknown = %v, want %v", id, s.BacklogUnknown, want)
						}
					}

					f.links["n1"].fault.Store(nil)
					f.load(8 * time.Second) // hosts do not all reconnect at once
					f.links["n2"].fault.Store(nil)
					f.load(10 * time.Second)
					f.wantNoFailures("after the outage", 15*time.Second)
					for id := range f.links {
						if s := f.host(id).Stats(); s.StoreFault != "" || s.BacklogUnknown {
							t.Errorf("after the outage, %s reports %+v", id, s)
						}
					}
					f.wantLines(2, "store is failing", fault.cause)
					f.wantLines(2, "store has recovered")
					f.wantLines(0, "giving up")
					f.wantLines(0, "failed to claim", "level=WARN")
				})
			})
		})
	}
}

// Each attempt runs the handler and asks the store, so calls that wait out an outage must not multiply the load.
func TestCallsBackOffWhileTheStoreFails(t *testing.T) {
	for _, fault := range []*storeFault{readOnly, diskFull} { // a write has had no effect, or is in doubt
		t.Run(fault.name, func(t *testing.T) {
			withLinks(t, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				link := f.links["n1"]
				link.fault.Store(fault)
				began := time.Now()
				if _, err := f.callWithin(time.Minute, "n1", "k", "inc", 0); err == nil {
					t.Fatal("a call succeeded during the outage")
				}
				if waited := time.Since(began); waited < time.Minute-time.Second {
					t.Errorf("the call gave up after %v of its minute", waited)
				}
				// Pauses of at least a second allow 60 attempts, and those at both ends are shorter.
				if attempts := f.host("n1").Stats().Calls; attempts < 10 || attempts > 75 {
					t.Errorf("the call made %d attempts in a minute, want 10 to 75", attempts)
				}

				const outage = 30 * time.Second
				time.AfterFunc(outage, func() { link.fault.Store(nil) })
				began = time.Now()
				if _, err := f.callWithin(time.Minute, "n1", "k", "inc", 0); err != nil {
					t.Fatalf("a call did not outlast the outage: %v", err)
				}
				if late := time.Since(began) - outage; late > 2100*time.Millisecond {
					t.Errorf("the call succeeded %v after the outage, want at most 2 s", late)
				}
			})
		})
	}
}

// The errors of pgx have a line for each attempt to connect, and commands show the fault in a table.
func TestStoreFaultIsOneLine(t *testing.T) {
	withLinks(t, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.links["n1"].fault.Store(&storeFault{reads: true, writes: true, err: errors.New("failed to connect:\n\trefused")})
		elapse(30 * time.Second)
		if got, want := f.host("n1").Stats().StoreFault, "failed to connect: refused"; got != want {
			t.Errorf("got the fault %q, want %q", got, want)
		}
	})
}

// Observers and the live page see the fault, and a store's error may name the key of a write.
func TestStoreFaultNamesNoKey(t *testing.T) {
	withLinks(t, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.links["n1"].fault.Store(namingKey)
		for range 30 {
			f.callWithin(time.Second, "n1", "ro", "inc", 0)
			elapse(time.Second)
		}
		if got, want := f.host("n1").Stats().StoreFault, "write KEY to tally/KEY: no room"; got != want {
			t.Errorf("got the fault %q, want %q", got, want)
		}
	})
}

func TestIdleHostNoticesAnOutage(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			before := f.links["n1"].writes.Load()
			elapse(10 * time.Minute)
			if n := f.links["n1"].writes.Load() - before; n > 20 {
				t.Errorf("an idle host wrote %d times in 10 minutes, want at most twice a minute", n)
			}
			f.links["n1"].fault.Store(refusing)
			elapse(30 * time.Second)
			if s := f.host("n1").Stats(); s.StoreFault == "" {
				t.Errorf("30 s into an outage, the host reports %+v", s)
			}
		})
	})
}

func TestHostThatAloneLosesTheStoreGivesUpItsKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, fault := range storeFaults {
		t.Run(fault.name, func(t *testing.T) {
			eachModel(t, func(t *testing.T, m model) {
				withLinks(t, m, 3, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
					f.links["n3"].fault.Store(fault)
					if len(f.load(40*time.Second)) == 0 {
						t.Fatal("no call failed")
					}
					f.wantNoFailures("40 s after one host lost the store", 5*time.Second)
					if s := f.host("n3").Stats(); !s.Withdrawn || s.Draining || s.Active > 0 {
						t.Errorf("the host without a store reports %+v", s)
					}
					f.links["n3"].fault.Store(nil)
					f.wantNoFailures("while the host returns", 30*time.Second)
					if s := f.host("n3").Stats(); s.Withdrawn || s.Active == 0 {
						t.Errorf("after the repair, the host reports %+v", s)
					}
				})
			})
		})
	}
}

func TestFlappingStoreLinkRarelyMovesKeys(t *testing.T) {
	withLinks(t, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		for range 10 {
			f.links["n2"].fault.Store(refusing)
			elapse(30 * time.Second)
			f.links["n2"].fault.Store(nil)
			elapse(30 * time.Second)
		}
		f.wantLines(3, "giving up") // held for 10, 20 and then 40 s, which outlasts each repair
	})
}

func TestWithdrawnHostReturnsWhenItIsNeeded(t *testing.T) {
	withdrawn := func(t *testing.T, test func(*testing.T, *linkedFixture)) {
		withLinks(t, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			f.links["n1"].fault.Store(refusing)
			elapse(30 * time.Second)
			if !f.host("n1").Stats().Withdrawn {
				t.Fatal("the host has not withdrawn")
			}
			test(t, f)
		})
	}
	announced := func(f *linkedFixture) bool {
		m, _ := f.Node("n1").Member("n1")
		return m.Hosts("tally")
	}
	t.Run("the other host closes", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.host("n2").Close()
			elapse(5 * time.Second)
			if _, err := f.callWithin(time.Second, "n1", "k", "inc", 0); !errors.Is(err, entity.ErrStore) {
				t.Errorf("got error %v, want that of the store", err)
			}
		})
	})
	t.Run("the fault moves to the other host", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.links["n1"].fault.Store(nil)
			f.links["n2"].fault.Store(refusing)
			elapse(30 * time.Second)
			f.wantNoFailures("after 30 s", time.Second)
		})
	})
	t.Run("a resume does not announce it", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.drain("n1")
			if err := f.host("n1").Resume(t.Context()); err != nil || announced(f) {
				t.Errorf("Resume returned %v, and announced = %v", err, announced(f))
			}
		})
	})
	t.Run("a repair does not undo a drain", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.drain("n1")
			f.links["n1"].fault.Store(nil)
			elapse(time.Minute)
			if announced(f) {
				t.Error("the drained host is announced")
			}
			f.wantLines(0, "taking back")
		})
	})
}

func TestHostsProveThatTheyShareALiveStore(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		t.Run("a host starts on a copy", func(t *testing.T) {
			withMovableLinks(t, m, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.kind.Store = f.link("n3", f.copyOfStore())
				_, err := entity.Start(t.Context(), f.member("n3"), f.kind)
				if !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "copy") {
					t.Errorf("got error %v, want ErrConfig about a copy", err)
				}
			})
		})
		t.Run("a running host is switched to a copy", func(t *testing.T) {
			withMovableLinks(t, m, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.links["n2"].target.Store(f.copyOfStore())
				elapse(3 * time.Minute)
				if s := f.host("n2").Stats(); !strings.Contains(s.StoreFault, "copy") {
					t.Errorf("the host reports %+v", s)
				}
				f.wantLines(2, "do not share one store")
				f.links["n2"].target.Store(f.store)
				elapse(time.Minute)
				if s := f.host("n2").Stats(); s.StoreFault != "" {
					t.Errorf("after the repair, the host reports %+v", s)
				}
			})
		})
		t.Run("a lost database returns after its copy has taken over", func(t *testing.T) {
			withMovableLinks(t, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.links["n1"].fault.Store(refusing)
				f.kind.Store = f.link("n2", f.copyOfStore())
				f.start(f.member("n2"))
				elapse(time.Minute)
				f.wantNoFailures("on the copy", time.Second)
				f.links["n1"].fault.Store(nil)
				elapse(10 * time.Minute)
				if s := f.host("n1").Stats(); !s.Withdrawn || !strings.Contains(s.StoreFault, "copy") {
					t.Errorf("the host on the earlier database reports %+v", s)
				}
				f.wantLines(0, "taking back")

				// An outage of either database does not show that they are the same.
				for _, id := range []string{"n2", "n1"} {
					f.links[id].fault.Store(refusing)
					elapse(time.Minute)
					f.links[id].fault.Store(nil)
					elapse(time.Minute)
					f.wantLines(0, "taking back")
				}
			})
		})
	})
}

// A laggingStore serves each read with the record as it was a while ago, like a replica.
type laggingStore struct {
	entity.Store
	lag time.Duration

	mu    sync.Mutex
	first map[string]time.Time // by state: when a read first found it
}

func (s *laggingStore) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	state, version, err := s.Store.Load(ctx, kind, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first[string(state)].IsZero() {
		s.first[string(state)] = time.Now()
	}
	if time.Since(s.first[string(state)]) < s.lag {
		return nil, 0, err
	}
	return state, version, err
}

func TestCopyCheckLetsAHealthyHostStart(t *testing.T) {
	start := func(f *linkedFixture, limit time.Duration) {
		f.t.Helper()
		f.kind.Store = f.link("new", f.store)
		node := f.member("new")
		ctx, cancel := context.WithTimeout(f.t.Context(), limit)
		defer cancel()
		if _, err := entity.Start(ctx, node, f.kind); err != nil {
			f.t.Error(err)
		}
	}
	t.Run("the store of another host is silent", func(t *testing.T) {
		eachModel(t, func(t *testing.T, m model) {
			withLinks(t, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.links["n1"].fault.Store(blackhole)
				start(f, 3*time.Second)
			})
		})
	})
	t.Run("the reads of another host lag", func(t *testing.T) {
		withLinks(t, initModel, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			f.kind.Store = &laggingStore{Store: f.store, lag: 1500 * time.Millisecond, first: make(map[string]time.Time)}
			f.start(f.Add("n1"))
			start(f, time.Minute)
			elapse(5 * time.Minute)
			f.wantLines(0, "do not share one store")
		})
	})
}

// Before the probes existed, a kind without handlers gave its Store no other kind than its own.
func TestStoreThatRejectsTheProbesStillCountsAsHealthy(t *testing.T) {
	withLinks(t, initModel, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.kind.Store = f.link("n1", f.store)
		f.links["n1"].fault.Store(ownKindsOnly)
		f.start(f.Add("n1"))
		f.kind.Store = f.link("n2", f.store)
		f.links["n2"].fault.Store(ownKindsOnly)
		f.start(f.member("n2"))
		f.wantNoFailures("at the start", time.Second)
		elapse(5 * time.Minute)
		f.wantLines(0, "entity store")

		f.links["n1"].fault.Store(refusing)
		elapse(30 * time.Second)
		if s := f.host("n1").Stats(); !strings.Contains(s.StoreFault, refusing.cause) {
			t.Errorf("during an outage, the host reports %+v", s)
		}
		f.links["n1"].fault.Store(ownKindsOnly)
		elapse(30 * time.Second)
		if s := f.host("n1").Stats(); s.StoreFault != "" || s.Withdrawn {
			t.Errorf("after the outage, the host reports %+v", s)
		}
	})
}

func TestOneHostTakesOverFromAllOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withLinks(t, methodModel, 7, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		for id, l := range f.links {
			if id != "n7" {
				l.fault.Store(refusing)
			}
		}
		f.load(45 * time.Second)
		f.wantNoFailures("with one host left", time.Second)

		// The hosts that have given up their keys cannot replace it.
		o := membership.Operator{Kernel: f.Node("n7").Kernel(), Node: "n7"}
		if err := o.Drain(t.Context()); !errors.Is(err, membership.ErrLastHost) {
			t.Errorf("the operator's drain returned %v, want ErrLastHost", err)
		}
		f.wantNoFailures("after the refused drain", time.Second)
	})
}

func TestRolloutOutlastsAnOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, m, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			const keys = 30
			f.kind.Store = nil
			f.start(f.Add("n1"))
			f.start(f.member("n2"))
			f.WaitAgree()
			for i := range keys {
				f.want("n1", fmt.Sprint("k", i), "inc", 1)
			}
			for _, id := range []string{"n3", "n4"} {
				f.kind.Store = f.link(id, f.store)
				f.start(f.member(id))
			}

			// Only n3 fails, so it would give up its keys if no host were in memory mode.
			f.links["n3"].fault.Store(refusing)
			time.AfterFunc(time.Minute, func() { f.links["n3"].fault.Store(nil) })
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			for _, id := range []string{"n1", "n2"} {
				if err := f.host(id).Drain(ctx); err != nil {
					t.Fatal(err)
				}
			}
			elapse(2 * time.Minute)
			f.wantLines(1, "store is failing")
			f.wantLines(0, "giving up")
			for i := range keys {
				f.want("n4", fmt.Sprint("k", i), "inc", 2)
			}
		})
	})
}

func TestHostDrainsDuringAnOutage(t *testing.T) {
	for _, fault := range storeFaults {
		t.Run(fault.name, func(t *testing.T) {
			withLinks(t, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.wantNoFailures("before the outage", time.Second)
				for _, l := range f.links {
					l.fault.Store(fault)
				}
				f.load(5 * time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
				defer cancel()
				if err := f.host("n2").Drain(ctx); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestAlarmAllowsForTheStoresClock(t *testing.T) {
	for _, ahead := range []time.Duration{-12 * time.Minute, -45 * time.Second, 45 * time.Second} {
		t.Run(ahead.String(), func(t *testing.T) {
			var due time.Time
			var late atomic.Int64
			late.Store(-1)
			when := func(s *tally) time.Time {
				if s.N == 1 {
					return due
				}
				return time.Time{}
			}
			k := entity.Kind[tally]{Handlers: []entity.Handler[tally]{entity.Alarm(when, func(_ context.Context, tx *entity.Tx[tally]) error {
				tx.State.N++
				late.Store(int64(time.Since(due)))
				return nil
			})}}
			withMovableLinks(t, methodModel, 1, k, func(t *testing.T, f *linkedFixture) {
				f.links["n1"].ahead.Store(int64(ahead))
				elapse(2 * time.Minute)
				if got := f.host("n1").Stats().StoreClockOffset; (got - ahead).Abs() > 10*time.Millisecond {
					t.Errorf("got an offset of %v, want %v", got, ahead)
				}
				due = time.Now().Add(15 * time.Minute) // the entity is dormant by then
				f.want("n1", "k", "inc", 1)
				for range 16 * 60 / 5 {
					elapse(5 * time.Second)
					if s := f.host("n1").Stats(); s.OldestAlarm > 2*time.Second {
						t.Fatalf("%v before it is due, the alarm is reported %v late", time.Until(due), s.OldestAlarm)
					}
				}
				if d := time.Duration(late.Load()); d < 0 || d > 2*time.Second {
					t.Errorf("the alarm ran %v late; -1ns stands for never", d)
				}
				f.wantLines(1, "clocks", "differ")
				if b, _ := f.store.Backlog(t.Context(), "$store"); b.LateAlarms > 0 {
					t.Error("the measurement has left its alarm in the queue")
				}
			})
		})
	}
}

// A host leases an alarm by its stored time, which it derives from the offset. If the noise of each
// measurement changed the offset, the lease would fail, and the alarm would wait for a search.
func TestClockOffsetIgnoresNoise(t *testing.T) {
	withMovableLinks(t, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		measure := func(ahead time.Duration) time.Duration {
			f.links["n1"].ahead.Store(int64(ahead))
			elapse(2 * time.Minute)
			return f.host("n1").Stats().StoreClockOffset
		}
		first := measure(-45 * time.Second)
		if got := measure(-45*time.Second + 20*time.Millisecond); got != first {
			t.Errorf("20 ms of noise changed the offset from %v to %v", first, got)
		}
		if got := measure(-44 * time.Second); (got + 44*time.Second).Abs() > 10*time.Millisecond {
			t.Errorf("got an offset of %v, want -44s", got)
		}
	})
}

func TestSilentReadDoesNotHoldItsKeyForTheCallersDeadline(t *testing.T) {
	withLinks(t, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.links["n1"].fault.Store(blackhole)
		time.AfterFunc(time.Second, func() { f.links["n1"].fault.Store(nil) })
		began := time.Now()
		if _, err := f.callWithin(time.Hour, "n1", "k", "inc", 0); err != nil || time.Since(began) > 11*time.Second {
			t.Errorf("the call returned %v after %v, want success after the read's limit of 10 s", err, time.Since(began))
		}
	})
}

func TestUnreadableStateIsLoggedAndCounted(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			for _, key := range []string{"first", "second"} {
				if _, err := f.store.Swap(t.Context(), "tally", key, 0, []byte{0xff}); err != nil {
					t.Fatal(err)
				}
				for range 3 {
					f.wantErr("n1", key, "inc", 0, entity.ErrBadState)
				}
				f.wantLines(1, "cannot read the state", "key="+key)
			}
			synctest.Wait()
			if s := f.host("n1").Stats(); s.BadStates != 6 || s.StoreErrors != 0 {
				t.Errorf("after 6 calls to unreadable states, the host reports %+v", s)
			}
		})
	})
}
