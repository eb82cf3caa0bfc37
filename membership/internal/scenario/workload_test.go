package scenario_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// The pools of a workload, each with a server of the same name. Senders use only the first.
const (
	firstStage  = "first"
	secondStage = "second"
)

// A workload describes the program that serves two pools, and its requests.
type workload struct {
	program    string // one of programs
	entities   bool   // the program also hosts entities, which each request calls
	handler    string // one of handlers
	supervised bool
	onward     string // one of onwards
	stopping   string // how many of the workers stop together
	operator   bool   // an operator drains them first, and may undo that for a while
	backlog    time.Duration

	request, reply int // sizes in bytes
	buffer         int // of the network
}

var (
	programs = []string{"the guide's steps", "the guide's steps and Leave", "service.Run", "service.Run with Leave"}
	handlers = []string{"plain", "inline", "workers", "deferred", "Async", "Async", "borrowed", "fallback", "reader", "stream"}
	onwards  = []string{"nothing", "a cast", "a call", "a cast to its own pool", "a batch of casts in OnStop"}

	// sizeLimits are the sizes at which a message is shared with its buffer, is written at once, is sent
	// in chunks, waits for a stream's credit, and exceeds the window.
	sizeLimits = []int{16 << 10, 32 << 10, wire.BodyMax, 256 << 10, 4 << 20}
)

func drawWorkload(dice *rand.Rand) workload {
	size := func() int {
		if dice.IntN(3) == 0 {
			return jobHeader
		}
		return pick(dice, sizeLimits...) + pick(dice, -64, 64)
	}
	w := workload{
		program: pick(dice, programs...), entities: dice.IntN(4) == 0,
		handler: pick(dice, handlers...), supervised: dice.IntN(3) == 0, onward: pick(dice, onwards...),
		stopping: pick(dice, "one", "half", "the last", "all"),
		backlog:  pick(dice, 0, time.Second, 3*time.Second, 14*time.Second),
		request:  size(), reply: size(), buffer: pick(dice, 64<<10, 4<<20), operator: dice.IntN(4) == 0,
	}

	// These are the conditions of the guarantee, in docs/reference/shutdown.md. If no member remains, only
	// a server that is running can take onward requests, and only service.Run waits before it stops any.
	if w.emptiesPools() {
		w.backlog = min(w.backlog, 3*time.Second)
		if w.onward == "a batch of casts in OnStop" && (w.usesService() || w.operator) || w.onward == "a cast to its own pool" && !w.usesService() {
			w.onward = "a cast"
		}
	}
	return w
}

func (w workload) emptiesPools() bool { return w.stopping == "the last" || w.stopping == "all" }
func (w workload) usesService() bool  { return strings.HasPrefix(w.program, "service.Run") }
func (w workload) leaves() bool       { return strings.HasSuffix(w.program, "Leave") }

// A job is the request of both stages. It is a byte string, so that every kind of handler can take it.
type job []byte

const jobHeader = 17

func newJob(id int, takes time.Duration, size int) job {
	j := make(job, size)
	binary.BigEndian.PutUint64(j, uint64(id))
	binary.BigEndian.PutUint64(j[8:], uint64(takes))
	return j
}

func (j job) id() int              { return int(binary.BigEndian.Uint64(j)) }
func (j job) takes() time.Duration { return time.Duration(binary.BigEndian.Uint64(j[8:])) }
func (j job) isOnward() bool       { return j[16] == 1 }

// onward returns the job that completes j.
func (j job) onward() job {
	next := newJob(j.id(), time.Millisecond, jobHeader)
	next[16] = 1
	return next
}

func (j job) to(stage string) membership.KeyCall {
	return membership.KeyCall{Key: strconv.Itoa(j.id()), Server: stage, Event: "work", Value: []byte(j)}
}

// A jobLedger counts how often the last step of each job has ended.
type jobLedger struct {
	mu   sync.Mutex
	ends []int // by ID
}

func (l *jobLedger) begin() (id int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ends = append(l.ends, 0)
	return len(l.ends) - 1
}

func (l *jobLedger) end(id int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ends[id]++
}

// count returns the numbers of jobs that have not ended, and that have ended more than once.
func (l *jobLedger) count() (lost, repeated int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.ends {
		if n == 0 {
			lost++
		}
		if n > 1 {
			repeated++
		}
	}
	return lost, repeated
}

var touch = entity.Method[struct{}, int]{Kind: "tally", Name: "touch"}

func tallies(store entity.Store) entity.Kind[int] {
	count := func(_ context.Context, tx *entity.Tx[int], _ struct{}) (int, error) {
		*tx.State++
		return *tx.State, nil
	}
	return entity.Kind[int]{Name: touch.Kind, Store: store, Handlers: []entity.Handler[int]{entity.Handle(touch, count)}}
}

// A stage is the state of one server of a workload.
type stage struct {
	workload
	jobs *jobLedger
	node func() *membership.Cluster

	mu    sync.Mutex
	batch []job
}

// work performs one step of a job.
func (s *stage) work(ctx context.Context, j job) ([]byte, error) {
	select {
	case <-time.After(j.takes()):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if j.isOnward() {
		s.jobs.end(j.id())
		return nil, nil
	}

	if s.entities {
		if _, err := touch.Call(ctx, s.node(), strconv.Itoa(j.id()%8), struct{}{}); err != nil {
			return nil, err
		}
	}
	return make([]byte, s.reply), s.sendOn(ctx, j.onward())
}

func (s *stage) sendOn(ctx context.Context, j job) (err error) {
	switch s.onward {
	case "nothing":
		s.jobs.end(j.id())
	case "a cast":
		err = s.node().Pool(secondStage).Cast(ctx, j.to(secondStage))
	case "a call":
		_, err = membership.CallPool[[]byte](ctx, s.node().Pool(secondStage), j.to(secondStage))
	case "a cast to its own pool":
		err = s.node().Pool(firstStage).Cast(ctx, j.to(firstStage))
	default:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.batch = append(s.batch, j)
	}
	return err
}

// flush sends the batch to the second stage. The ledger shows a failure as a loss.
func (s *stage) flush(error) {
	s.mu.Lock()
	batch := s.batch
	s.batch = nil
	s.mu.Unlock()
	for _, j := range batch {
		if err := s.node().Pool(secondStage).Cast(context.Background(), j.to(secondStage)); err != nil {
			s.node().Logger().Warn("cast failed", "err", err)
		}
	}
}

// serve is the init function of the stage's server.
func (s *stage) serve(_ context.Context, server *genserver.Server) error {
	server.OnStop(s.flush)
	plain := func(ctx context.Context, _ genserver.From, j []byte) ([]byte, error) { return s.work(ctx, j) }
	switch s.handler {
	case "plain":
		genserver.Handle(server, "work", plain)
	case "inline":
		server.SetInline(true)
		genserver.Handle(server, "work", plain)
	case "workers":
		workers := genserver.NewWorkers()
		server.OnStop(func(error) { workers.Close() })
		server.SetWorkers(workers)
		genserver.Handle(server, "work", plain)
	case "deferred":
		genserver.Handle(server, "work", s.handleLater)
	case "Async":
		genserver.Handle(server, "work", func(ctx context.Context, from genserver.From, j []byte) ([]byte, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) ([]byte, error) { return s.work(ctx, j) })
		})
	case "borrowed":
		genserver.HandleBorrowed(server, "work", plain)
	case "fallback":
		server.HandleAny(func(ctx context.Context, _ genserver.From, _ string, req genserver.Payload) (any, error) {
			var j []byte
			if err := req.Decode(&j); err != nil {
				return nil, err
			}
			return s.work(ctx, j)
		})
	case "reader":
		genserver.HandleReader(server, "work", func(ctx context.Context, _ genserver.From, j []byte, _ io.Reader) ([]byte, error) {
			return s.work(ctx, j)
		})
	case "stream":
		genserver.HandleStream(server, "work", s.handleWithStream)
	default:
		return fmt.Errorf("unknown handler %q", s.handler)
	}
	return nil
}

// handleLater answers a call from a goroutine of its own. A cast has no reply to defer.
func (s *stage) handleLater(ctx context.Context, from genserver.From, j []byte) ([]byte, error) {
	if !from.IsCall() {
		return s.work(ctx, j)
	}
	ctx = genserver.Detach(ctx)
	go func() {
		if reply, err := s.work(ctx, j); err != nil {
			_ = from.ReplyError(err)
		} else {
			_ = from.Reply(reply)
		}
	}()
	return nil, genserver.Later
}

// handleWithStream adds a stream to the replies that are short enough to have one. The callers ignore it.
func (s *stage) handleWithStream(ctx context.Context, _ genserver.From, j []byte, _ io.Reader) ([]byte, io.Reader, error) {
	reply, err := s.work(ctx, j)
	if len(reply) > wire.BodyMax-8 {
		return reply, nil, err
	}
	return reply, strings.NewReader("more"), err
}
