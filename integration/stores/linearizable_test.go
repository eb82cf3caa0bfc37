package stores_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

var seed = flag.Uint64("seed", 1, "first seed of the linearizability checks")

func TestStoreModeIsLinearizable(t *testing.T) {
	checkSeeds(t, testenv.Size(1, 30, 500), func(_ *testing.T, w *workload) { w.store = storetest.NewMemory() })
}

func TestMethodsAreLinearizable(t *testing.T) {
	checkSeeds(t, testenv.Size(1, 30, 500), func(_ *testing.T, w *workload) { w.store, w.methods = storetest.NewMemory(), true })
}

// eachStyle runs f for kinds with Init, and for kinds with methods.
func eachStyle(t *testing.T, f func(t *testing.T, methods bool)) {
	t.Run("events", func(t *testing.T) { f(t, false) })
	t.Run("methods", func(t *testing.T) { f(t, true) })
}

// checkSeeds runs n workloads, each completed by prepare. It also fails if they
// were too quiet to prove anything: each count in extra must average at least 1.
func checkSeeds(t *testing.T, n int, prepare func(*testing.T, *workload), extra ...string) {
	var total counts
	ran, methods := 0, false // fewer than n run under -run
	claims := false
	for i := range uint64(n) {
		t.Run(fmt.Sprint("seed=", *seed+i), func(t *testing.T) {
			ran++
			w := &workload{seed: *seed + i, counts: &total}
			prepare(t, w)
			methods = w.methods
			claims = claims || !w.onlyNative()
			if err := w.run(t); err != nil {
				t.Error(err)
			}
		})
	}
	t.Attr("seeds", strconv.Itoa(ran))
	got := total.snapshot()
	for _, name := range slices.Sorted(maps.Keys(got)) {
		t.Attr(name, strconv.Itoa(got[name]))
	}
	// Per seed: the planned kills and partitions, and about a sixth of the other averages.
	minimums := map[string]int{
		"answered-append": 200, "answered-read": 150, "answered-refuse": 80, "answered-fence": 30, "answered-delete": 40,
		"answered-get": 150, "kills": 2, "partitions": 3, "conflicts": 30,
		"lost-commit-replies": 10, "lost-requests": 5, "late-commits": 3, "failed-loads": 5,
	}
	if methods { // their callers see no conflicts
		delete(minimums, "conflicts")
		delete(minimums, "answered-fence")
		maps.Copy(minimums, map[string]int{
			"answered-transfer": 60, "alarms": 15, "duplicate-claims": 3, "repeated-replies": 20, "document-writes": 200,
			"stateless-jobs":         20,
			"committed-transactions": 10, "rolled-back-transactions": 4, "open-transactions": 2, "natively-changed-rows": 10, "bulk-enqueues": 5,
			"jobs-without-record": 5,
			"repeated-enqueues":   5, "requests-found-in-table": 3,
		})
	}
	if !claims {
		delete(minimums, "duplicate-claims")
	}
	for _, name := range extra {
		minimums[name] = 1
	}
	for name, least := range minimums {
		if got[name] < least*ran {
			t.Errorf("%s: got %d in %d runs, want at least %d", name, got[name], ran, least*ran)
		}
	}
}

func TestCheckRejectsBrokenStores(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "TestStoreModeIsLinearizable runs the same workload")
	for name, store := range map[string]entity.Store{
		"ignores versions":              ignoresVersions{storetest.NewMemory()},
		"repeats writes":                repeatsWrites{storetest.NewMemory()},
		"restarts versions on deletion": &restartsVersions{Store: storetest.NewMemory()},
	} {
		t.Run(name, func(t *testing.T) {
			w := &workload{seed: *seed, store: store, counts: new(counts)}
			err := w.run(t)
			if !errors.Is(err, errNotLinearizable) {
				t.Errorf("got error %v, want %v", err, errNotLinearizable)
			}
			t.Log(err)
		})
	}
}

func TestCheckRejectsBrokenMethods(t *testing.T) {
	if !testenv.Long() {
		t.Skip("repeats the workload for each fault; run with -long")
	}
	testenv.SkipUnderRace(t, "TestMethodsAreLinearizable runs the same workload")
	for fault, want := range map[string]error{
		"early reply": errNotLinearizable, "skipped receipt": errNotLinearizable, "lost message": errLedger, "unscheduled alarm": errLedger,
		"forgotten request": errLedger, "orphaned document": errDocuments,
	} {
		t.Run(fault, func(t *testing.T) {
			w := &workload{seed: *seed, store: &brokenCommits{fullStore: storetest.NewMemory(), fault: fault}, methods: true, counts: new(counts)}
			err := w.run(t)
			if !errors.Is(err, want) {
				t.Errorf("got error %v, want %v", err, want)
			}
			t.Log(err)
		})
	}
}

// brokenCommits omits a part of some commits, as a fault in package entity would.
type brokenCommits struct {
	fullStore
	fault   string
	commits atomic.Int64
}

func (s *brokenCommits) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	switch some := s.commits.Add(1)%50 == 0; {
	case s.fault == "early reply" && some:
		return c.Old + 1, nil
	case s.fault == "skipped receipt":
		c.Meta = nil
	case s.fault == "lost message" && some:
		c.Send = nil
	case s.fault == "unscheduled alarm" && !c.Alarm.IsZero():
		c.SetAlarm = false
	case s.fault == "orphaned document" && len(c.State) == 0:
		c.SetDocument = false
	case s.fault == "forgotten request":
		c.Meta = withoutRequests(c.Meta)
	}
	return s.fullStore.Commit(ctx, c)
}

// withoutRequests removes the request IDs from a record's metadata; see docs/internals/protocol.md.
func withoutRequests(meta []byte) []byte {
	var entries map[int]any
	if wire.Unmarshal(meta, &entries) != nil { // the host's own records have none
		return meta
	}
	delete(entries, 9)
	meta, _ = wire.Marshal(entries)
	return meta
}

// ignoresVersions lets the last writer win.
type ignoresVersions struct{ entity.Store }

func (s ignoresVersions) Swap(ctx context.Context, kind, key string, _ uint64, state []byte) (version uint64, err error) {
	for err = entity.ErrConflict; errors.Is(err, entity.ErrConflict); {
		if _, version, err = s.Load(ctx, kind, key); err == nil {
			version, err = s.Store.Swap(ctx, kind, key, version, state)
		}
	}
	return version, err
}

// repeatsWrites sends some writes twice, and so reports a conflict for a write that committed.
type repeatsWrites struct{ entity.Store }

func (s repeatsWrites) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if old%20 == 19 {
		s.Store.Swap(ctx, kind, key, old, state)
	}
	return s.Store.Swap(ctx, kind, key, old, state)
}

// restartsVersions forgets deleted keys, so that fencing tokens repeat.
type restartsVersions struct {
	entity.Store
	deletions counts // by key
}

func (s *restartsVersions) name(key string) string {
	return fmt.Sprint(key, "/", s.deletions.snapshot()[key])
}

func (s *restartsVersions) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	return s.Store.Load(ctx, kind, s.name(key))
}

func (s *restartsVersions) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	version, err := s.Store.Swap(ctx, kind, s.name(key), old, state)
	if err == nil && len(state) == 0 {
		s.deletions.add(key, 1)
	}
	return version, err
}
