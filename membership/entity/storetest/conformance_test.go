package storetest

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestMemoryConforms(t *testing.T) {
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				if err := c.run(t.Context(), NewMemory()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestMemoryConformsOnTheRealClock(t *testing.T) {
	if !testenv.Long() {
		t.Skip("waits for several seconds; use -long")
	}
	t.Parallel()
	Conformance(t, func(*testing.T) entity.Store { return NewMemory() })
}

func TestConformanceRejectsBrokenStores(t *testing.T) {
	rejectedBy := map[string]string{
		"":                            "", // the control: no fault, no rejection
		"ignores versions":            "Conflicts",
		"accepts later versions":      "Conflicts",
		"writes despite a conflict":   "Conflicts",
		"has its own conflict error":  "Conflicts",
		"forgets deleted keys":        "VersionsGrow",
		"skips unchanged states":      "VersionsGrow",
		"joins kind and key":          "Names",
		"folds case":                  "Names",
		"cuts keys at NUL":            "Names",
		"replaces invalid UTF-8":      "Names",
		"truncates kinds":             "Names",
		"truncates states":            "States",
		"retains the argument":        "Aliasing",
		"returns its own slice":       "Aliasing",
		"ignores contexts":            "Contexts",
		"compares outside the lock":   "ConcurrentSwaps",
		"loads the version too late":  "ConcurrentIncrements",
		"loads from a stale follower": "ConcurrentIncrements",
	}
	for fault, want := range rejectedBy {
		t.Run(fault, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				rejected := false
				for _, c := range checks {
					if want != "" && c.name != want {
						continue
					}
					s := &broken{fault: fault, records: map[name]record{}, previous: map[name]record{}}
					s.pause = func() { time.Sleep(time.Millisecond) }
					if err := c.run(t.Context(), s); err != nil && !errors.Is(err, errNotImplemented) {
						t.Logf("%s: %v", c.name, err)
						rejected = true
					}
				}
				if rejected != (want != "") {
					t.Errorf("rejected = %v, want %v", rejected, !rejected)
				}
			})
		})
	}
}

type record struct {
	state   []byte
	version uint64
}

// broken is a store with one fault.
type broken struct {
	fault             string
	pause             func() // lets every other writer into a race window
	mu                sync.Mutex
	records, previous map[name]record
}

func (b *broken) name(kind, key string) name {
	switch b.fault {
	case "joins kind and key":
		kind, key = "", kind+"/"+key
	case "folds case":
		key = strings.ReplaceAll(key, "A", "a")
	case "cuts keys at NUL":
		key, _, _ = strings.Cut(key, "\x00")
	case "replaces invalid UTF-8":
		key = strings.ToValidUTF8(key, "?")
	case "truncates kinds":
		kind = kind[:min(len(kind), 255)]
	}
	return name{kind, key}
}

func (b *broken) yield() {
	b.mu.Unlock()
	b.pause()
	b.mu.Lock()
}

func (b *broken) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	if ctx.Err() != nil {
		return nil, 0, ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.name(kind, key)
	r := b.records[n]
	switch b.fault {
	case "returns its own slice":
		return r.state, r.version, nil
	case "loads from a stale follower":
		r = b.previous[n]
	case "loads the version too late":
		b.yield()
		r.version = b.records[n].version
	}
	return bytes.Clone(r.state), r.version, nil
}

func (b *broken) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if ctx.Err() != nil && b.fault != "ignores contexts" {
		return 0, ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.name(kind, key)
	r := b.records[n]
	next := record{bytes.Clone(state), r.version + 1}
	switch {
	case old == r.version, b.fault == "ignores versions", b.fault == "accepts later versions" && old > r.version:
	case b.fault == "has its own conflict error":
		return 0, errors.New("version conflict")
	case b.fault == "writes despite a conflict":
		b.records[n] = next
		fallthrough
	default:
		return 0, entity.ErrConflict
	}
	switch {
	case b.fault == "forgets deleted keys" && len(state) == 0:
		delete(b.records, n)
		return next.version, nil
	case b.fault == "skips unchanged states" && len(state) > 0 && bytes.Equal(state, r.state):
		return r.version, nil
	case b.fault == "truncates states":
		next.state = next.state[:min(len(state), maxState-1)]
	case b.fault == "retains the argument":
		next.state = state
	case b.fault == "compares outside the lock":
		b.yield()
	}
	b.previous[n], b.records[n] = r, next
	return next.version, nil
}
