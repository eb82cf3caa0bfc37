package queue

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// pollPatience is the time after its last result at which an idle search stops relying on its
// poller, and reads the queue itself. It is less than the lookahead, so a slow poll makes no row late.
const pollPatience = policy.PollInterval * 3 / 2

// trialInterval is the time between two trials of a kind that is excluded from the shared poll.
const trialInterval = 5 * time.Second

// Pollers holds the pollers of one node. The zero value is ready for use.
type Pollers struct {
	mu      sync.Mutex
	byStore map[any]*Poller
}

// Join returns the poller of a store, and makes c a member of it until life ends. Hosts share a poller
// only if their stores are equal values: two wrappers of one database may treat its kinds differently.
func (ps *Pollers) Join(life context.Context, storeValue any, c *store.Client) *Poller {
	// A store that cannot be a map key gets a poller of its own.
	key := storeValue
	if !reflect.ValueOf(key).Comparable() {
		key = c
	}

	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.byStore[key]
	if p == nil {
		p = &Poller{members: make(map[*store.Client]bool), watches: make(map[string]*watch), excluded: make(map[*Config]bool)}
		p.life, p.end = context.WithCancel(context.Background())
		if ps.byStore == nil {
			ps.byStore = make(map[any]*Poller)
		}
		ps.byStore[key] = p
	}
	p.add(c)

	// The poller ends with its last member.
	context.AfterFunc(life, func() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		if p.remove(c) == 0 {
			p.end()
			delete(ps.byStore, key)
		}
	})
	return p
}

// A Poller watches the queue of one store for all idle kinds of a node, with one statement per
// policy.PollInterval. It takes no rows, and only postpones the reads that would find none. So if its
// statement fails or is slow, each kind reads the queue itself, and none depends on another. A kind then
// returns to the shared statement once that works for it alone.
type Poller struct {
	life context.Context // ends with the last member
	end  context.CancelFunc

	mu       sync.Mutex
	members  map[*store.Client]bool
	watches  map[string]*watch // by kind
	excluded map[*Config]bool  // the kinds that are on trial
	running  bool

	floor Floor // belongs to run
}

// A watch is the subscription of an idle kind to the shared poll, until the kind's next own read.
type watch struct {
	life   context.Context // of the host
	config *Config
	wake   func()
	next   time.Time // of the search's next read; guarded by Poller.mu
}

func (p *Poller) add(c *store.Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members[c] = true
}

// remove returns the number of members that remain.
func (p *Poller) remove(c *store.Client) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.members, c)
	return len(p.members)
}

// watch includes a kind in the polls, until its host closes or calls unwatch.
func (p *Poller) watch(w *watch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watches[w.config.Kind] = w
	if !p.running {
		p.running = true
		go p.run(w.config.Leases) // not the host's client, which would count another kind's error as its own
	}
}

func (p *Poller) unwatch(w *watch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watches[w.config.Kind] == w { // otherwise the kind has been started again
		delete(p.watches, w.config.Kind)
	}
}

// nextRead returns the time at which a search should read the queue itself.
func (p *Poller) nextRead(w *watch) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return w.next
}

func (p *Poller) run(leases store.Leases) {
	ticker := time.NewTicker(policy.PollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.poll(leases)
		case <-p.life.Done():
			return
		}
	}
}

// poll reads the first row of each watched kind, and tells each kind when to read the queue itself.
func (p *Poller) poll(leases store.Leases) {
	watches := p.snapshot()
	if len(watches) == 0 {
		return
	}

	// The floor is the earliest Due that a poll asks for. It lets the store skip the index entries of rows that were
	// consumed long ago.
	began, floor := time.Now(), p.floor.From()

	ctx, cancel := context.WithTimeout(p.life, longestTimeout(watches)) // the statement serves all watched kinds
	defer cancel()
	rows, now, err := leases.Upcoming(ctx, store.QueueQuery{Kinds: slices.Sorted(maps.Keys(watches)), From: floor, Within: policy.Lookahead, Limit: 1})

	// After a failed or slow poll, each kind reads its own queue for a while. The result of a slow poll is still valid.
	if err != nil || time.Since(began) > pollPatience {
		p.exclude(watches)
	}
	if err != nil {
		return // a kind that is affected finds the error in its own read
	}
	ended := time.Now()

	// Tell the floor how long the read took, because slow reads without a floor must be rare. Then raise the floor to
	// Overlap before now, which leaves a margin for rows whose transactions have yet to commit. The loop below lowers
	// it again to each row that was found, so that the next poll still sees the row.
	p.floor.Observe(floor, ended.Sub(began))
	p.floor.Earliest = now.Add(-Overlap)

	// Each kind reads again when its first row is due. A kind without a row waits for the next poll, but at most for
	// pollPatience.
	for _, row := range rows {
		if w := watches[row.Kind]; w != nil {
			delete(watches, row.Kind)
			p.floor.lower(row.Due)
			p.update(w, ended.Add(min(row.Due.Sub(now), pollPatience)))
		}
	}
	for _, w := range watches { // only the kinds without a row remain
		p.update(w, ended.Add(pollPatience))
	}

	p.tellMembers(now, began, ended)
}

func longestTimeout(watches map[string]*watch) (timeout time.Duration) {
	for _, w := range watches {
		timeout = max(timeout, w.config.Timeout)
	}
	return timeout
}

// tellMembers reports a poll that ran from began to ended, and read the store's time now. The poll has shown that the
// store answers, so the members can omit their own probes.
func (p *Poller) tellMembers(now, began, ended time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.members {
		c.Polled(now, began, ended)
	}
}

// exclude removes the kinds of a failed or slow poll from the shared statement.
//
// One kind can be the cause, as when a wrapper keeps it in a database that is down. Every shared poll would
// then fail. The error does not identify the kind, so each reads its own queue until a trial, which is a
// poll of that kind alone, succeeds in time.
func (p *Poller) exclude(watches map[string]*watch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range watches {
		p.excluded[w.config] = true
		go p.readmit(w.life, w.config)
	}
}

// readmit ends the exclusion of a kind once it passes a trial, or its host closes.
func (p *Poller) readmit(life context.Context, c *Config) {
	for life.Err() == nil {
		// A kind that is busy, or whose own reads fail, has no use for the shared poll.
		if p.watching(c.Kind) && pollsPromptly(life, c) {
			break
		}
		select {
		case <-time.After(trialInterval):
		case <-life.Done():
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.excluded, c)
}

func (p *Poller) watching(kind string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watches[kind] != nil
}

// pollsPromptly reports whether a poll of one kind succeeds in time.
func pollsPromptly(ctx context.Context, c *Config) bool {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	began := time.Now()
	_, _, err := c.Leases.Upcoming(ctx, store.QueueQuery{Kinds: []string{c.Kind}, From: began.Add(-Overlap), Within: policy.Lookahead, Limit: 1})
	return err == nil && time.Since(began) <= pollPatience
}

// snapshot returns the watches of the open hosts that are not excluded.
func (p *Poller) snapshot() map[string]*watch {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.watches, func(_ string, w *watch) bool { return w.life.Err() != nil })
	watches := maps.Clone(p.watches)
	maps.DeleteFunc(watches, func(_ string, w *watch) bool { return p.excluded[w.config] })
	return watches
}

func (p *Poller) update(w *watch, next time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if next.Before(w.next) {
		w.wake()
	}
	w.next = next
}
