package replicated

// This file has the faults of a schedule that concern clients.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// An impatience is the way in which a caller gives up.
type impatience struct {
	after   time.Duration
	cancels bool // so that its context has no deadline
}

func drawImpatience(rng *rand.Rand) impatience {
	return impatience{pick(rng, []time.Duration{50, 500, 1000}) * ms, rng.IntN(2) == 0}
}

func (i impatience) apply(ctx context.Context) (context.Context, func()) {
	if !i.cancels {
		return context.WithTimeout(ctx, i.after)
	}
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(i.after, cancel)
	return ctx, cancel
}

// slowClient delays the client's messages to one member, so that its calls end and arrive all the same. After
// each of those it writes the key again, through a member.
func (s *schedule) slowClient(ctx context.Context, id string) (end func()) {
	s.delayLink("client", id, pick(s.rng, []time.Duration{60, 300, 700, 1500})*ms)
	store, caller := s.store(id), drawImpatience(s.rng)
	for range 6 {
		key, deletes := pick(s.rng, s.cold), s.rng.IntN(3) == 0
		s.background.Go(func() {
			brief, cancel := caller.apply(ctx)
			defer cancel()
			_, _ = s.ledger.write(brief, s.client, key, held{}, deletes, time.Time{})
			_, _ = s.ledger.write(ctx, store, key, held{}, false, time.Time{})
		})
	}
	return func() { s.delayLink("client", id, 0) }
}

// popularKey lets clients at different distances set and clear one key, while a member reads and writes it too.
func (s *schedule) popularKey(ctx context.Context, id string) (end func()) {
	if s.frontEnds == nil {
		s.frontEnds = make(map[string]*Store)
	}
	var ids []string
	stores := []*Store{s.store(id)}
	for i := range 2 + s.rng.IntN(2) {
		client := fmt.Sprint("web", i)
		if s.frontEnds[client] == nil {
			s.frontEnds[client] = s.addClient(client)
		}
		s.limitUplink(client, pick(s.rng, []time.Duration{1, 30, 150, 600})*ms, pick(s.rng, []int{0, 0, 100_000, 1_000_000}))
		ids, stores = append(ids, client), append(stores, s.frontEnds[client])
	}

	key, pause := pick(s.rng, s.cold), pick(s.rng, []time.Duration{0, 5, 50})*ms
	for i := range 40 {
		store, caller, deletes := pick(s.rng, stores), drawImpatience(s.rng), s.rng.IntN(5) == 0
		s.background.Go(func() {
			sleep(ctx, time.Duration(i)*pause)
			brief, cancel := caller.apply(ctx)
			defer cancel()
			_, _ = s.ledger.write(brief, store, key, held{}, deletes, time.Time{})
			_, _ = s.ledger.get(ctx, stores[0], key)
		})
	}
	return func() {
		for _, client := range ids {
			s.limitUplink(client, 0, 0)
		}
	}
}
