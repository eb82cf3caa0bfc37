package vectorclock_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// order returns the ordering of two models.
func (m model) order(o model) vectorclock.Ordering {
	ahead := func(a, b model) bool {
		for actor, e := range a {
			if e.Count > b[actor].Count {
				return true
			}
		}
		return false
	}
	return vectorclock.OrderingOf(ahead(m, o), ahead(o, m))
}

// merge keeps the greater entry of each actor in m.
func (m model) merge(o model) {
	for actor, e := range o {
		own, ok := m[actor]
		newer := e.Updated > own.Updated || e.Updated == own.Updated && e.Inserted > own.Inserted
		if !ok || e.Count > own.Count || e.Count == own.Count && newer {
			m[actor] = e
		}
	}
}

// entriesOf reads the entries of a clock one by one.
func entriesOf(c *vectorclock.Clock) model {
	m := make(model)
	for actor := range c.Actors() {
		m[actor], _ = c.Entry(actor)
	}
	return m
}

// Clones of clones share parts of their storage, and remember how their actors match. No
// write may show in another clock, and no remembered match may outlive a change of actors.
func TestFamilyOfClonesMatchesModel(t *testing.T) {
	for seed := range uint64(35) {
		rnd := rand.New(rand.NewPCG(seed, 9))
		n := []int{1, 3, 5, 10, 16, 25, 70}[seed%7]
		var clocks [4]vectorclock.Clock
		var models [4]model
		for i := range n {
			testenv.Must(clocks[0].Set(fmt.Sprint("replica-", i), rnd.Uint64N(3), 0, 0))
		}
		for i := range clocks {
			clocks[i], models[i] = clocks[0].Clone(), entriesOf(&clocks[0])
		}
		favorites := []int{0, n - 1, rnd.IntN(n), n}
		for step := range 200 {
			i, j := rnd.IntN(len(clocks)), rnd.IntN(len(clocks))
			c, m := &clocks[i], models[i]
			actor, now := fmt.Sprint("replica-", favorites[rnd.IntN(len(favorites))]), rnd.Int64N(4)
			switch rnd.IntN(10) {
			case 0, 1:
				clocks[i], models[i] = clocks[j].Clone(), maps.Clone(models[j])
			case 2, 3, 4:
				c.Merge(&clocks[j])
				m.merge(models[j])
			case 5:
				c.Remove(actor)
				delete(m, actor)
			default:
				testenv.Must(c.Increment(actor, now))
				e, ok := m[actor]
				if !ok {
					e.Inserted = now
				}
				m[actor] = vectorclock.Entry{Count: e.Count + 1, Inserted: e.Inserted, Updated: max(e.Updated, now)}
			}
			for k := range clocks {
				if got := entriesOf(&clocks[k]); !maps.Equal(got, models[k]) {
					t.Fatalf("seed %d, step %d: clock %d is %v, want %v", seed, step, k, got, models[k])
				}
				want := models[k].order(models[i])
				if got, back := clocks[k].Compare(c), c.Compare(&clocks[k]); got != want || back != want.Reverse() {
					t.Fatalf("seed %d, step %d: %v and %v compare as %v and %v, want %v", seed, step, clocks[k], c, got, back, want)
				}
			}
		}
	}
}

// Readers with different partners race to record how their actors match one clock's.
func TestConcurrentComparisonsWithOneMoreActor(t *testing.T) {
	build := func(more ...string) *vectorclock.Clock {
		c := new(vectorclock.Clock)
		for i, actor := range append([]string{"b", "d", "f"}, more...) {
			testenv.Must(c.Set(actor, uint64(10-i), 1, 1)) // a wrong match would compare different counts
		}
		return c
	}
	shared := build()
	var all sync.WaitGroup
	for _, actor := range []string{"a", "c", "e", "g"} {
		partner, same := build(actor), build()
		all.Go(func() {
			for range 5000 {
				if partner.Compare(shared) != vectorclock.After || shared.Compare(same) != vectorclock.Equal {
					t.Errorf("wrong ordering with the actor %q", actor)
					return
				}
			}
		})
	}
	all.Wait()
}
