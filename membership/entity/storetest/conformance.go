package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// Conformance checks that a store keeps the contract of [entity.Store], and those
// of [entity.TxStore] and the other optional interfaces if it implements
// them. Each subtest calls open, which must return an empty store. The suite makes
// a few thousand writes. It runs reads and commits both alone and from 8
// goroutines, for stores that batch them.
// For a TxStore it also waits twice for 2 seconds, until a message is due.
//
// Its only fault is to cancel commits in flight. For a database server, also run
// [FaultConformance].
func Conformance(t *testing.T, open func(t *testing.T) entity.Store) {
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			switch err := c.run(t.Context(), open(t)); {
			case errors.Is(err, errNotImplemented):
				t.Skip(err)
			case err != nil:
				t.Error(err)
			}
		})
	}
}

var checks = []struct {
	name string
	run  func(context.Context, entity.Store) error
}{
	{"Conflicts", checkConflicts},
	{"VersionsGrow", checkVersionsGrow},
	{"Names", checkNames},
	{"States", checkStates},
	{"Aliasing", checkAliasing},
	{"Contexts", checkContexts},
	{"ConcurrentSwaps", checkConcurrentSwaps},
	{"ConcurrentIncrements", checkConcurrentIncrements},
	{"LoneReads", checkLoneReads},
	{"BatchedReads", checkBatchedReads},
	{"FreshReads", checkFreshReads},
	{"OverlappingReads", checkOverlappingReads},
	{"Records", optional(checkRecords)},
	{"Atomicity", optional(checkAtomicity)},
	{"OmittedRecords", optional(checkOmittedRecords)},
	{"CompetingJobs", optional(checkCompetingJobs)},
	{"InvalidCommits", optional(checkInvalidCommits)},
	{"Alarms", optional(checkAlarms)},
	{"Delivery", optional(checkDelivery)},
	{"LargeClaims", optional(checkLargeClaims)},
	{"Backlog", optional(checkBacklog)},
	{"LoneCommits", optional(checkLoneCommits)},
	{"BatchedCommits", optional(checkBatchedCommits)},
	{"ConcurrentCommits", optional(checkConcurrentCommits)},
	{"ConcurrentClaims", optional(checkConcurrentClaims)},
	{"Upcoming", optional(checkUpcoming)},
	{"UpcomingKinds", optional(checkUpcomingKinds)},
	{"Reschedule", optional(checkReschedule)},
	{"Marks", optional(checkMarks)},
	{"ConcurrentLeases", optional(checkConcurrentLeases)},
	{"Kinds", optional(checkKinds)},
	{"TableScheduled", onTable(checkScheduled)},
	{"TableReady", onTable(checkReady)},
	{"TableHeld", onTable(checkHeld)},
	{"TableChange", onTable(checkChange)},
	{"TableConcurrentChanges", onTable(checkConcurrentChanges)},
	{"TableMeasure", onTable(checkMeasure)},
	{"TableWindow", onTable(checkWindow)},
	{"TableCounts", onTable(checkCounts)},
	{"Requests", onRequests(checkRequests)},
	{"RequestErasure", onRequests(checkRequestErasure)},
	{"RequestsBehindAWrapper", onRequests(checkRequestsBehindAWrapper)},
	{"RequestExpiry", onRequests(checkRequestExpiry)},
	{"QueueAdmin", optional(checkQueueAdmin)},
	{"QueueEditor", optional(checkEditor)},
	{"Scan", optional(checkScan)},
	{"Enqueue", optional(checkEnqueue)},
	{"EnqueueMany", optional(checkEnqueueMany)},
	{"DelayedSends", optional(checkDelayedSends)},
	{"Documents", optional(checkDocuments)},
	{"ConcurrentDocuments", optional(checkConcurrentDocuments)},
	{"PurgedDocuments", optional(checkPurgedDocuments)},
	{"BulkDocuments", optional(checkBulkDocuments)},
	{"Purge", optional(checkPurge)},
	{"PurgeOfCopy", optional(checkPurgeOfCopy)},
	{"Bulk", optional(checkBulk)},
	{"InterruptedCommits", optional(checkInterruptedCommits)},
}

var errNotImplemented = errors.New("the store does not implement this optional interface")

// optional adapts a check that applies only to stores of type S.
func optional[S any](check func(context.Context, S) error) func(context.Context, entity.Store) error {
	return func(ctx context.Context, s entity.Store) error {
		if s, ok := s.(S); ok {
			return check(ctx, s)
		}
		return errNotImplemented
	}
}

const (
	writers  = 8
	maxState = 1 << 20
)

// checkConflicts swaps at wrong versions while a key is missing, present and deleted.
func checkConflicts(ctx context.Context, s entity.Store) error {
	c := cell{store: s, kind: "kind", key: "key"}
	var earlier []uint64
	for _, next := range []string{"one", "two", "", "three", "four"} {
		for _, old := range append([]uint64{c.version + 1, c.version + 1<<32, math.MaxInt64, math.MaxUint64}, earlier...) {
			for _, state := range [][]byte{[]byte("stale"), c.state, nil} {
				if _, err := s.Swap(ctx, c.kind, c.key, old, state); !errors.Is(err, entity.ErrConflict) {
					return fmt.Errorf("%v: Swap from version %d at version %d: got error %v, want ErrConflict", &c, old, c.version, err)
				}
				if err := c.verify(ctx); err != nil {
					return fmt.Errorf("after a conflict: %w", err)
				}
			}
		}
		earlier = append(earlier, c.version)
		if err := c.write(ctx, []byte(next)); err != nil {
			return err
		}
	}
	return nil
}

// checkVersionsGrow covers deletions, and the unchanged states that fencing writes.
func checkVersionsGrow(ctx context.Context, s entity.Store) error {
	c := cell{store: s, kind: "kind", key: "key"}
	for _, state := range [][]byte{nil, {1}, {1}, {2}, nil, {}, {1}, {}, {2}} {
		if err := c.write(ctx, state); err != nil {
			return err
		}
	}
	return nil
}

// checkNames writes names that collide if a store joins, truncates or normalizes them.
func checkNames(ctx context.Context, s entity.Store) error {
	long := string(noise(16 << 10))
	var cells []cell
	for _, n := range []string{
		"", "a", "A", "a ", "a\x00", "a\x00b", "\xff", "\xfe", "\ufffd", "\u00e9", "e\u0301",
		"%", "_", "*", `'"\`, "../a", long + "1", long + "2",
	} {
		cells = append(cells, cell{store: s, kind: "kind", key: n}, cell{store: s, kind: n, key: "key"})
	}
	for _, sep := range []string{"", "/", ":", ".", "|", " ", "\x00"} {
		cells = append(cells, cell{store: s, kind: "x" + sep + "y", key: "z"}, cell{store: s, kind: "x", key: "y" + sep + "z"})
	}
	for _, step := range []string{"created ", "updated "} {
		for i := range cells {
			if err := cells[i].verify(ctx); err != nil {
				return err
			}
			if err := cells[i].write(ctx, []byte(step+strconv.Itoa(i))); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkStates(ctx context.Context, s entity.Store) error {
	for i, state := range [][]byte{{0}, []byte(" a\x00\xff\\x00 "), noise(maxState), make([]byte, maxState)} {
		c := cell{store: s, kind: "kind", key: strconv.Itoa(i)}
		for _, state := range [][]byte{state, {1}, state} {
			if err := c.write(ctx, state); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkAliasing(ctx context.Context, s entity.Store) error {
	c := cell{store: s, kind: "kind", key: "key", state: []byte("state")}
	buf, err := bytes.Clone(c.state), error(nil)
	if c.version, err = s.Swap(ctx, c.kind, c.key, 0, buf); err != nil {
		return fmt.Errorf("%v: Swap: %w", &c, err)
	}
	if !bytes.Equal(buf, c.state) {
		return fmt.Errorf("%v: Swap modified its argument", &c)
	}
	clear(buf)
	if err := c.verify(ctx); err != nil {
		return fmt.Errorf("after overwriting the argument of Swap: %w", err)
	}

	if buf, _, err = s.Load(ctx, c.kind, c.key); err != nil {
		return fmt.Errorf("%v: Load: %w", &c, err)
	}
	clear(buf)
	if err := c.verify(ctx); err != nil {
		return fmt.Errorf("after overwriting the result of Load: %w", err)
	}

	if buf, _, err = s.Load(ctx, c.kind, c.key); err != nil {
		return fmt.Errorf("%v: Load: %w", &c, err)
	}
	if err := c.write(ctx, []byte("other")); err != nil {
		return err
	}
	if string(buf) != "state" {
		return fmt.Errorf("%v: later calls changed the result of Load to %q", &c, buf)
	}
	return nil
}

func checkContexts(ctx context.Context, s entity.Store) error {
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	expired, cancel := context.WithDeadline(ctx, time.Now().Add(-time.Second))
	defer cancel()
	for _, done := range []context.Context{canceled, expired} {
		want := done.Err()
		if _, _, err := s.Load(done, "kind", "key"); !errors.Is(err, want) {
			return fmt.Errorf("got error %v from Load, want %v", err, want)
		}
		if _, err := s.Swap(done, "kind", want.Error(), 0, []byte{1}); !errors.Is(err, want) {
			return fmt.Errorf("got error %v from Swap, want %v", err, want)
		}
	}
	c := cell{store: s, kind: "kind", key: "key"}
	return c.write(ctx, []byte("still usable"))
}

// checkConcurrentSwaps races writers to create, update, delete and recreate a
// key. Exactly one must win each race.
func checkConcurrentSwaps(ctx context.Context, s entity.Store) error {
	for key := range 10 {
		c := cell{store: s, kind: "kind", key: strconv.Itoa(key)}
		for _, size := range []int{1, 2, 0, 3} {
			var won []cell
			var mu sync.Mutex
			err := concurrently(func(i int) (err error) {
				w := c
				w.state = bytes.Repeat([]byte{byte(i)}, size)
				if w.version, err = s.Swap(ctx, c.kind, c.key, c.version, w.state); errors.Is(err, entity.ErrConflict) {
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				won = append(won, w)
				return err
			})
			if err != nil {
				return fmt.Errorf("%v: concurrent Swap: %w", &c, err)
			}
			if len(won) != 1 {
				return fmt.Errorf("%v: %d of %d concurrent swaps from version %d succeeded, want 1", &c, len(won), writers, c.version)
			}
			c = won[0]
			if err := c.verify(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkConcurrentIncrements mixes loads with swaps. It loses an increment if
// Load pairs a state with another write's version.
func checkConcurrentIncrements(ctx context.Context, s entity.Store) error {
	const each = 10
	err := concurrently(func(int) error {
		var latest uint64
		for done, conflicts := 0, 0; done < each; {
			state, version, err := s.Load(ctx, "kind", "key")
			if err != nil {
				return fmt.Errorf("concurrent Load: %w", err)
			}
			if version < latest {
				return fmt.Errorf("got version %d from Load, want at least %d", version, latest)
			}
			switch latest, err = s.Swap(ctx, "kind", "key", version, append(state, 1)); {
			case err == nil:
				done++
			case !errors.Is(err, entity.ErrConflict):
				return fmt.Errorf("concurrent Swap: %w", err)
			default:
				// Each conflict needs a different successful write.
				conflicts++
				if conflicts > writers*each {
					return fmt.Errorf("%d conflicts with at most %d writes", conflicts, writers*each)
				}
				latest = version + 1
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	state, _, err := s.Load(ctx, "kind", "key")
	if err == nil && len(state) != writers*each {
		err = fmt.Errorf("the state has %d of %d acknowledged increments", len(state), writers*each)
	}
	return err
}

// A cell is a key with the state and version that the store must hold for it.
type cell struct {
	store     entity.Store
	kind, key string
	state     []byte
	version   uint64
}

func (c *cell) String() string { return fmt.Sprintf("kind %.20q, key %.20q", c.kind, c.key) }

// write swaps at the current version, and verifies the result.
func (c *cell) write(ctx context.Context, state []byte) error {
	version, err := c.store.Swap(ctx, c.kind, c.key, c.version, bytes.Clone(state))
	if err != nil {
		return fmt.Errorf("%v: Swap of %d bytes at version %d: %w", c, len(state), c.version, err)
	}
	if version <= c.version {
		return fmt.Errorf("%v: Swap of %d bytes: got version %d, want more than %d", c, len(state), version, c.version)
	}
	c.state, c.version = state, version
	return c.verify(ctx)
}

func (c *cell) verify(ctx context.Context) error {
	state, version, err := c.store.Load(ctx, c.kind, c.key)
	if err != nil {
		return fmt.Errorf("%v: Load: %w", c, err)
	}
	if !bytes.Equal(state, c.state) || version != c.version {
		return fmt.Errorf("%v: Load: got %.20q (%d bytes) at version %d, want %.20q (%d bytes) at version %d",
			c, state, len(state), version, c.state, len(c.state), c.version)
	}
	return nil
}

// concurrently runs f once per writer, all at the same time.
func concurrently(f func(writer int) error) error {
	var wg sync.WaitGroup
	start, errs := make(chan struct{}), make([]error, writers)
	for i := range writers {
		wg.Go(func() {
			<-start
			errs[i] = f(i)
		})
	}
	close(start)
	wg.Wait()
	return errors.Join(errs...)
}

// noise returns n incompressible bytes, the same in every run.
func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}
