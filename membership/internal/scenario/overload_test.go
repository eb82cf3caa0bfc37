package scenario_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	busyServer = "busy" // the name of an overloaded server, of its pool, and of a kind of entity
	hotKey     = "hot"  // the only key of that kind

	// busyRate is the capacity in calls per second: of the hot entity, or of the pool's two members together.
	busyRate = 100
)

// The methods of the hot entity. Like the server's events of the same names, work is slow and note takes no time.
var (
	hotWork = entity.Method[int, string]{Kind: busyServer, Name: "work"}
	hotNote = entity.Method[struct{}, int]{Kind: busyServer, Name: "note"}
)

// An overload describes the load on two processes.
type overload struct {
	target  string  // one of overloadTargets
	load    float64 // as a multiple of the capacity
	copies  int     // of a pool's calls
	rollout bool    // one process is replaced meanwhile

	// Like self-calls, these calls wait only briefly, or for a small part of their time, although the queue is long.
	urgent  bool // only a server takes urgent calls
	patient bool // calls with a deadline of a minute

	noteEvery int // the number of the load's calls for each urgent or patient one
}

// The targets of an overload.
const (
	plainHandler   = "a plain handler"
	asyncHandler   = "Async functions"
	selfCalling    = "Async functions that call their server"
	entityInMemory = "an entity in memory"
	entityInStore  = "an entity in a store"
)

// overloadTargets is indexed by the seed, so that the first seeds cover all targets. Its length is coprime to
// the periods of the seed's other choices.
var overloadTargets = []string{asyncHandler, entityInMemory, plainHandler, selfCalling, asyncHandler, entityInStore, plainHandler}

func drawOverload(seed uint64, dice *rand.Rand) overload {
	o := overload{
		target: overloadTargets[seed%uint64(len(overloadTargets))], load: pick(dice, 2.0, 4.0),
		rollout: dice.IntN(2) == 0, patient: dice.IntN(2) == 0,
	}
	if !o.isOfEntity() {
		o.copies = pick(dice, 1, 2)
		o.urgent = dice.IntN(2) == 0
	}
	o.noteEvery = pick(dice, 1, 10)
	return o
}

func (o overload) isOfEntity() bool { return o.target == entityInMemory || o.target == entityInStore }

// A busyProgram is the program of an overload's processes.
type busyProgram struct {
	overload
	calls *overloadLedger
	store entity.Store
}

// configure makes c run the program.
func (p busyProgram) configure(c *service.Config) {
	c.Servers = map[string]initFunc{busyServer: p.serve}
	if p.isOfEntity() {
		c.Kinds = []service.Kind{service.Host(p.kind())}
	}
}

// serve is the init function of a pool's member. The reply to work is the ID of its node.
func (p busyProgram) serve(_ context.Context, s *genserver.Server) error {
	const bound, pace = 5, 2 * time.Second / busyRate
	s.SetMaxAsync(bound)
	work := func(ctx context.Context) (string, error) {
		if p.target == selfCalling {
			if _, err := genserver.Call[bool](ctx, s.Kernel(), busyServer, "note", struct{}{}); err != nil {
				return "", err
			}
		}
		return s.Node(), pause(ctx, bound*pace)
	}

	genserver.Handle(s, "note", func(context.Context, genserver.From, struct{}) (bool, error) { return true, nil })
	genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, id int) (string, error) {
		p.calls.end(id)
		if p.target != plainHandler {
			return genserver.Async(ctx, from, work)
		}
		elapse(pace)
		return s.Node(), nil
	})
	return nil
}

// kind returns the kind of the hot entity. Its state is the number of its last run of work, which note returns.
// The reply to work is the ID of its host.
func (p busyProgram) kind() entity.Kind[int] {
	work := func(_ context.Context, tx *entity.Tx[int], id int) (string, error) {
		p.calls.end(id)
		elapse(time.Second / busyRate)
		*tx.State = p.calls.addRun(entityRun{call: id, previous: *tx.State})
		return tx.Node().ID(), nil
	}
	note := func(_ context.Context, tx *entity.Tx[int], _ struct{}) (int, error) { return *tx.State, nil }

	k := entity.Kind[int]{Name: busyServer, Handlers: []entity.Handler[int]{entity.Handle(hotWork, work), entity.Handle(hotNote, note)}}
	if p.target == entityInStore {
		k.Store = p.store
	}
	return k
}

// An overloadLedger records the calls of an overload.
type overloadLedger struct {
	jobLedger // a job ends when its handler begins

	mu      sync.Mutex
	answers []answer
	refused []int
	runs    []entityRun
}

// An answer is a reply that has reached its caller in time.
type answer struct {
	call int
	at   time.Time
	by   string
}

// An entityRun is one run of the hot entity's handler, which may not have committed.
type entityRun struct {
	call     int
	previous int // the number of the run whose state it has read; 0 for the initial state
}

// addRun records a run, and returns its number. The first is 1.
func (l *overloadLedger) addRun(r entityRun) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs = append(l.runs, r)
	return len(l.runs)
}

// commits returns how often each call has contributed to the state that the run last has left.
func (l *overloadLedger) commits(last int) map[int]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	byCall := make(map[int]int)
	for n := last; n > 0; n = l.runs[n-1].previous {
		byCall[l.runs[n-1].call]++
	}
	return byCall
}

// answeredSince returns the number of answers after t, and the nodes that have sent them.
func (l *overloadLedger) answeredSince(t time.Time) (n int, nodes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.answers {
		if !a.at.After(t) {
			continue
		}
		n++
		if !slices.Contains(nodes, a.by) {
			nodes = append(nodes, a.by)
		}
	}
	return n, nodes
}
