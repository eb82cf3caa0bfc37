package scenario_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
)

// Five nodes with disks change the ring under crashes, restarts, partitions and packet
// loss. In the end all must agree, and every acknowledged change must be in effect. A seed
// can be rerun by its subtest name, but it does not fix goroutine scheduling.
func TestSeeds(t *testing.T) {
	seeds := testenv.Size(2, 10, 500)
	for seed := uint64(1); seed <= uint64(seeds); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			a := newAudience(t)
			bubble(t, clustertest.Config{Seed: seed, Node: a.configure}, 5, func(w *world) {
				p := &program{world: w, dice: rand.New(rand.NewPCG(seed, 0)), weights: make(map[string]int)}
				for range 40 {
					elapse(time.Duration(p.dice.Int64N(int64(3 * time.Second))))
					p.step()
					a.checkViews()
				}
				p.end()
				a.checkViews()
			}, a.serve)
		})
	}
	t.Attr("seeds", strconv.Itoa(seeds))
}

// A program performs random steps, and records them.
type program struct {
	*world
	dice    *rand.Rand
	weights map[string]int // the last weight written for each member's placeholder node; 0 means removed
	dead    []string
	did     []string
}

func (p *program) step() {
	id := fmt.Sprint("n", 1+p.dice.IntN(5))
	dead := slices.Contains(p.dead, id)
	say := func(format string, args ...any) { p.did = append(p.did, fmt.Sprintf(format, args...)) }
	switch n := p.dice.IntN(20); {
	case n < 12 && !dead:
		part := "of-" + id // only this node writes it, so its last change must win
		p.weights[part] = p.dice.IntN(5)
		say("%s gives %s the weight %d", id, part, p.weights[part])
		if p.weights[part] == 0 {
			p.ok("remove", p.Node(id).Remove(p.Context(), part))
		} else {
			p.ok("update", p.Node(id).Update(p.Context(), membership.Node{ID: part, Addr: part + ":7022", Weight: p.weights[part]}))
		}
	case n < 15 && dead:
		say("%s starts", id)
		p.Restart(id)
		p.dead = slices.DeleteFunc(p.dead, func(d string) bool { return d == id })
	case n < 15 && len(p.dead) < 3:
		say("%s is killed", id)
		p.Kill(id)
		p.dead = append(p.dead, id)
	case n < 17:
		say("%s is cut off", id)
		p.Partition(id)
	case n < 18:
		say("the network loses")
		p.Lossy(0.05)
	default:
		say("the network heals")
		p.Heal()
	}
}

func (p *program) end() {
	p.Heal()
	for _, id := range p.dead {
		p.Restart(id)
	}
	defer func() {
		if p.Failed() {
			p.Logf("it did: %q", p.did)
		}
	}()
	p.WaitAgree()
	for _, c := range p.Nodes() {
		for part, want := range p.weights {
			if got, _ := c.Member(part); got.Weight != want {
				p.Errorf("%s gives %s the weight %d, and the last that was confirmed is %d", c.ID(), part, got.Weight, want)
			}
		}
		for _, e := range events(c, membership.Conflict) {
			p.Errorf("%s had a conflict: %+v", c.ID(), e)
		}
	}
}
