package actor

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
)

const (
	// followInterval is the time between two checks of a watched key.
	followInterval = time.Second

	// maxChecks limits the checks in flight. An SQL store combines that many into one statement.
	maxChecks = 128
)

// A follower wakes the watches of the keys that separated replicas have written. It checks one version for each
// watched key, and checks all keys together, so that the store can batch the reads. It is safe for concurrent use.
type follower struct {
	life context.Context // of the host
	mode commit.Mode

	mu      sync.Mutex
	watched map[*Activation]bool // nil unless a goroutine executes run
}

// add follows the key of an activation that has just got a poll, until it has none.
func (f *follower) add(a *Activation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watched == nil {
		f.watched = make(map[*Activation]bool)
		go f.run()
	}
	f.watched[a] = true
}

// run checks the watched keys, until there are none.
func (f *follower) run() {
	ticker := time.NewTicker(followInterval)
	defer ticker.Stop()
	for f.prune() {
		select {
		case <-ticker.C:
		case <-f.life.Done():
			return
		}
		if f.mode.MayBeShared() {
			f.check()
		}
	}
}

// prune forgets the activations without polls. It reports false, and run must end, if none is left.
func (f *follower) prune() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.watched, func(a *Activation, _ bool) bool { return !a.watchers.any.Load() })
	if len(f.watched) == 0 {
		f.watched = nil
	}
	return f.watched != nil
}

// check compares each watched key with the store.
func (f *follower) check() {
	f.mu.Lock()
	watched := slices.Collect(maps.Keys(f.watched))
	f.mu.Unlock()

	for batch := range slices.Chunk(watched, maxChecks) {
		var checks sync.WaitGroup
		for _, a := range batch {
			checks.Go(func() { a.committer.CheckVersion(f.life) })
		}
		checks.Wait()
	}
}
