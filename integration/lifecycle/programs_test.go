package lifecycle_test

// This file stops generated services, which judge a rule on programs that nobody has tuned it on.

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var (
	firstSeed = flag.Uint64("first-seed", 1, "seed of the first generated program")
	seedCount = flag.Int("seeds", 0, "number of generated programs; by default it depends on -long")
)

// lightLoad is the load below which a pipeline has no lasting queue.
const lightLoad = 0.9

func TestStopsOfGeneratedPrograms(t *testing.T) {
	n := cmp.Or(*seedCount, testenv.Size(4, 400, 2000))
	var lossy, lossyAtLightLoad, failed int
	var total time.Duration
	for seed := *firstSeed; seed < *firstSeed+uint64(n); seed++ {
		p := drawPipeline(seed)
		var got stopOutcome
		synctest.Test(t, func(t *testing.T) { got = p.play(t) })

		total += got.took
		if got.lost > 0 {
			lossy++
			if p.load < lightLoad {
				lossyAtLightLoad++
			}
		}
		if got.err != nil {
			failed++
		}
		if got.lost > 0 || got.err != nil {
			t.Logf("seed %d loses %d jobs, and fails %t: %+v", seed, got.lost, got.err != nil, p)
		}
	}

	t.Logf("the mean stop takes %v", total/time.Duration(n))
	checkShare(t, "lose a job that was accepted before the signal", lossy, n, 0.03)
	checkShare(t, "do so at a light load", lossyAtLightLoad, n, 0.005)
	checkShare(t, "fail Run", failed, n, 0.015)
}

// checkShare checks that a count among n programs agrees with a share, within two standard deviations.
// The limit is rounded up, because a small sample can have one such program at any share.
func checkShare(t *testing.T, what string, count, n int, share float64) {
	t.Helper()
	t.Logf("%d of %d programs %s", count, n, what)
	if expected := share * float64(n); float64(count) > math.Ceil(expected+2*math.Sqrt(expected)) {
		t.Errorf("that exceeds a share of %.1f%%", 100*share)
	}
}

// A pipeline is a service on a single node, whose servers pass jobs from one stage to the next.
type pipeline struct {
	seed   uint64
	stages []stage

	load     float64 // as a multiple of the slowest stage's capacity
	producer string  // "goroutine", which sends until it gets an error; "polite", which ends at the signal; or "timer"
	batch    int     // the jobs that it sends at once
	varies   bool    // the jobs' times are exponential, and not constant

	mailbox    int    // the length of each stage's mailbox; 0 for the default
	side       string // other work: "job" for an Async function of 6 s, "subscription" for an endless one, or ""
	pool       bool
	supervised bool
	onStop     bool
	signalAt   time.Duration
}

// A stage is one server of a pipeline.
type stage struct {
	kind  string // "plain", "async", or "bounded" for Async functions with SetMaxAsync
	slots int    // the jobs that it is meant to run at once
	pass  string // how it sends a job on: "cast", "call", or "bare" for a cast with context.Background
	cost  time.Duration
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// between draws a number whose logarithm is uniform.
func between(r *rand.Rand, low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }

func drawPipeline(seed uint64) pipeline {
	r := rand.New(rand.NewPCG(seed, 7))
	p := pipeline{
		seed:       seed,
		load:       oneOf(r, between(r, 0.2, lightLoad), between(r, 0.2, lightLoad), between(r, lightLoad, 1.5), between(r, 1.5, 4)),
		producer:   oneOf(r, "goroutine", "goroutine", "polite", "timer"),
		batch:      oneOf(r, 1, 1, 1, 20),
		varies:     r.IntN(2) == 0,
		mailbox:    oneOf(r, 0, 0, 0, 50),
		side:       oneOf(r, "", "", "job", "subscription"),
		pool:       r.IntN(3) == 0,
		supervised: r.IntN(2) == 0,
		onStop:     r.IntN(2) == 0,
		signalAt:   time.Duration(between(r, 1, 6) * float64(sec)),
	}

	unit := between(r, 20, 300)
	for range 1 + r.IntN(3) {
		s := stage{kind: oneOf(r, "plain", "plain", "async", "bounded"), slots: 1, pass: oneOf(r, "cast", "cast", "call", "bare")}
		if s.kind != "plain" {
			s.slots = oneOf(r, 4, 8)
		}
		s.cost = time.Duration(unit * between(r, 0.2, 1) * float64(s.slots) * float64(ms))
		p.stages = append(p.stages, s)
	}
	return p
}

// interval returns the time between two batches.
func (p pipeline) interval() time.Duration {
	var pace time.Duration
	for _, s := range p.stages {
		pace = max(pace, s.cost/time.Duration(s.slots))
	}
	return time.Duration(float64(pace) * float64(p.batch) / p.load)
}

// A stopOutcome is the result of a pipeline's stop.
type stopOutcome struct {
	lost int64 // of the jobs that were accepted before the signal
	took time.Duration
	err  error
}

// A pipelineJob passes through all stages.
type pipelineJob struct {
	Early   bool       // it was sent before the signal
	Factors [3]float64 // of the cost of each stage
}

// A pipelineRun is a running pipeline.
type pipelineRun struct {
	pipeline
	dice                *rand.Rand // used only by the producer
	producing, signaled atomic.Bool
	unfinished          atomic.Int64 // early jobs
}

func (p pipeline) play(t *testing.T) stopOutcome {
	r := &pipelineRun{pipeline: p, dice: rand.New(rand.NewPCG(p.seed, 8))}
	network := transporttest.New(1)
	t.Cleanup(func() {
		network.Close()
		elapse(5 * time.Minute) // for the handlers that the stop has abandoned
	})

	ready, done := make(chan *membership.Cluster, 1), make(chan error, 1)
	ctx, signal := context.WithCancel(context.Background())
	defer signal()
	go func() {
		done <- service.Run(ctx, service.Config{
			Node: membership.Config{
				ID: "a", Addr: "a:7022", Ring: "r", Insecure: true, Network: network.Host("a"), Logger: slog.New(slog.DiscardHandler),
			},
			HTTP: "off", Servers: r.servers(), OnReady: func(node *membership.Cluster) { ready <- node },
		})
	}()
	select {
	case node := <-ready:
		r.runUntilSignal(t, node)
	case err := <-done:
		t.Fatal(err)
	}

	took, err := timed(func() error {
		r.signaled.Store(true)
		signal()
		return <-done
	})
	return stopOutcome{lost: r.unfinished.Load(), took: took, err: err}
}

func (r *pipelineRun) runUntilSignal(t *testing.T, node *membership.Cluster) {
	ctx := context.Background()
	elapse(2 * sec)
	if r.pool {
		must(t, node.Pool(stageName(0)).Register(ctx))
	}
	if r.side == "subscription" {
		must(t, genserver.Cast(ctx, node.Kernel(), "side", "wait", forever))
	}

	r.producing.Store(true)
	if r.producer != "timer" {
		go func() {
			for (r.producer != "polite" || !r.signaled.Load()) && r.produce(ctx, node.Kernel()) == nil {
				elapse(r.interval())
			}
		}()
	}

	elapse(r.signalAt)
	if r.side == "job" {
		must(t, genserver.Cast(ctx, node.Kernel(), "side", "wait", 6*sec))
		elapse(ms)
	}
}

// produce sends one batch.
func (r *pipelineRun) produce(ctx context.Context, k genserver.Kernel) error {
	for range r.batch {
		j := pipelineJob{Early: !r.signaled.Load(), Factors: [3]float64{1, 1, 1}}
		if r.varies {
			j.Factors = [3]float64{r.dice.ExpFloat64(), r.dice.ExpFloat64(), r.dice.ExpFloat64()}
		}
		if err := genserver.Cast(ctx, k, stageName(0), "job", j); err != nil {
			return err
		}
		if j.Early {
			r.unfinished.Add(1)
		}
	}
	return nil
}

func stageName(i int) string { return fmt.Sprint("s", i) }

// servers returns Config.Servers. A supervisor stops the source first, and then the stages in their order.
func (r *pipelineRun) servers() map[string]initFunc {
	children := []genserver.Child{{Name: "side", Init: serveSideWork}}
	for i := range slices.Backward(r.stages) {
		children = append(children, genserver.Child{Name: stageName(i), Init: r.serveStage(i)})
	}
	if r.producer == "timer" {
		children = append(children, genserver.Child{Name: "source", Init: r.serveSource})
	}

	if r.supervised {
		return map[string]initFunc{"root": genserver.Supervise(genserver.Group{Children: children})}
	}
	servers := make(map[string]initFunc)
	for _, c := range children {
		servers[c.Name] = c.Init
	}
	return servers
}

func serveSideWork(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "wait", func(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return sleep(ctx, d), nil })
	})
	return nil
}

func (r *pipelineRun) serveSource(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "tick", func(ctx context.Context, _ genserver.From, _ int) (bool, error) {
		return r.producing.Load() && r.produce(ctx, s.Kernel()) == nil, nil
	})
	s.Every(r.interval(), "tick", 0)
	return nil
}

func (r *pipelineRun) serveStage(i int) initFunc {
	return func(_ context.Context, s *genserver.Server) error {
		if r.stages[i].kind == "bounded" {
			s.SetMaxAsync(r.stages[i].slots)
		}
		if r.onStop {
			s.OnStop(func(error) { elapse(50 * ms) })
		}

		genserver.Handle(s, "job", func(ctx context.Context, from genserver.From, j pipelineJob) (bool, error) {
			perform := func(ctx context.Context) (bool, error) { return true, r.perform(ctx, s.Kernel(), i, j) }
			if r.stages[i].kind == "plain" {
				return perform(ctx)
			}
			return genserver.Async(ctx, from, perform)
		})
		return s.SetMailbox(genserver.Mailbox{Len: r.mailbox})
	}
}

// perform does the work of stage i, and sends j on.
func (r *pipelineRun) perform(ctx context.Context, k genserver.Kernel, i int, j pipelineJob) error {
	s := r.stages[i]
	if !sleep(ctx, time.Duration(float64(s.cost)*j.Factors[i])) {
		return ctx.Err()
	}

	switch {
	case i == len(r.stages)-1:
		if j.Early {
			r.unfinished.Add(-1)
		}
		return nil
	case s.pass == "call":
		_, err := genserver.Call[bool](ctx, k, stageName(i+1), "job", j)
		return err
	case s.pass == "bare":
		ctx = context.Background()
	}
	return genserver.Cast(ctx, k, stageName(i+1), "job", j)
}
