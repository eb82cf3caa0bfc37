package lifecycle_test

// This file has the parts from which the table of package service builds its programs.

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A step is one request of a job. Its handler, or Async function, takes Time, and then sends the next step.
type step struct {
	To    string // a server, "entity" or "HTTP"
	Node  string // of the server, "a" or "b"; by default the sender's
	Time  time.Duration
	Call  bool // it is sent as a call
	Async bool
	Bare  bool // it is sent with context.Background
	Fan   int  // the number of jobs into which it splits
	Crash bool // it panics after its time
}

func cast(to string, d time.Duration) step      { return step{To: to, Time: d} }
func call(to string, d time.Duration) step      { return step{To: to, Time: d, Call: true} }
func asyncCast(to string, d time.Duration) step { return step{To: to, Time: d, Async: true} }
func asyncCall(to string, d time.Duration) step {
	return step{To: to, Time: d, Async: true, Call: true}
}

func (s step) at(node string) step {
	s.Node = node
	return s
}

func (s step) bare() step {
	s.Bare = true
	return s
}

func (s step) fan(n int) step {
	s.Fan = n
	return s
}

func (s step) crashing() step {
	s.Crash = true
	return s
}

func (s step) times(n int) []step { return slices.Repeat([]step{s}, n) }

// A job is finished once its last step is.
type job struct {
	Steps []step
	Tally int
	Loop  bool // it begins again after its last step
}

// The tallies of jobs.
const (
	ofJobs   = iota // accepted before the operation
	ofStream        // sent before and during it
	ofNobody        // background work that no sender relies on
	tallyCount
)

// next returns the job that remains after the first step.
func (j job) next() job {
	if j.Loop {
		j.Steps = append(slices.Clip(j.Steps), j.Steps[0])
	}
	j.Steps = j.Steps[1:]
	return j
}

// splits returns the number of jobs into which one with the given steps splits.
func splits(steps []step) int64 {
	n := 1
	for _, s := range steps {
		n *= cmp.Or(s.Fan, 1)
	}
	return int64(n)
}

// A work begins a part of a program.
type work = func(*world)

func all(parts ...work) work {
	return func(w *world) {
		for _, part := range parts {
			part(w)
		}
	}
}

// jobs sends n jobs from goroutines of b, or from those of a if the first step names b. A caller waits for 30 s.
func jobs(n int, steps ...step) work {
	return func(w *world) {
		from := w.b
		if steps[0].Node == "b" {
			from = w.a
		}
		for range n {
			w.accepted[ofJobs].Add(splits(steps))
			go func() {
				ctx, cancel := context.WithTimeout(w.ctx, 30*sec)
				defer cancel()
				_ = w.send(ctx, from, job{Steps: steps}) // the job is lost if this fails
			}()
			synctest.Wait()
		}
	}
}

// uncounted sends a job that no sender relies on.
func uncounted(j job) work {
	j.Tally = ofNobody
	return func(w *world) { must(w.t, w.send(w.ctx, w.b, j)) }
}

// uncountedTick is like uncounted, but begins the job with the message of a timer.
func uncountedTick(j job) work {
	j.Tally = ofNobody
	return func(w *world) { w.b.server(j.Steps[0].To).SendAfter(skewed(ms), "step", j) }
}

func once(steps ...step) job { return job{Steps: steps} }
func loop(steps ...step) job { return job{Steps: steps, Loop: true} }

// tick begins a job with the message of a timer.
func tick(steps ...step) work {
	return func(w *world) {
		w.accepted[ofJobs].Add(splits(steps))
		w.b.server(steps[0].To).SendAfter(skewed(ms), "step", job{Steps: steps})
	}
}

// ticker begins uncounted work at each interval.
func ticker(interval time.Duration, steps ...step) work {
	return func(w *world) {
		w.b.server(steps[0].To).Every(skewed(interval), "step", job{Steps: steps, Tally: ofNobody})
	}
}

// timerStream is a local stream whose jobs the handler of a timer sends, n at each interval, for 30 s.
func timerStream(server string, interval time.Duration, n int, steps ...step) work {
	return func(w *world) {
		s := w.b.server(server)
		began := time.Now()
		genserver.Handle(s, "poll", func(ctx context.Context, _ genserver.From, _ bool) (bool, error) {
			for i := 0; i < n && time.Since(began) < 30*sec; i++ {
				if w.send(ctx, w.b, job{Steps: steps, Tally: ofStream}) == nil {
					w.accepted[ofStream].Add(1)
				}
			}
			return true, nil
		})
		s.Every(skewed(interval), "poll", true)
	}
}

// age lets the work before it run for d.
func age(d time.Duration) work { return func(*world) { elapse(d) } }

// onStop sets the time that each OnStop function takes.
func onStop(d time.Duration) work { return func(w *world) { w.cleanup.Store(int64(d)) } }

// flush makes an OnStop function of a server send n jobs, with context.Background. It does so through run.
func flush(server string, run func(func()), n int, steps ...step) work {
	return func(w *world) {
		w.accepted[ofJobs].Add(int64(n))
		w.b.server(server).OnStop(func(error) {
			run(func() {
				for range n {
					elapse(ms / 10)
					_ = w.send(context.Background(), w.b, job{Steps: steps}) // the job is lost if this fails
				}
			})
		})
	}
}

func directly(f func()) { f() }

// inWorker runs f in another goroutine, and waits for it.
func inWorker(f func()) {
	var worker sync.WaitGroup
	worker.Go(f)
	worker.Wait()
}

// batches casts 200 quick jobs in each of three seconds, during the operation. One handler is slow.
func batches(server string) work {
	return func(w *world) {
		w.accepted[ofJobs].Add(600)
		go func() {
			for n := 0; n < 600 && (n%200 != 0 || sleep(w.ctx, 1009*ms)); n++ {
				s := cast(server, ms)
				if n == 5 {
					s.Time = 1511 * ms
				}
				_ = w.send(w.ctx, w.b, once(s)) // the job is lost if this fails
			}
		}()
	}
}

// bound calls SetMaxAsync.
func bound(server string, n int) work { return func(w *world) { w.b.server(server).SetMaxAsync(n) } }

// unlisted starts a server that is not in Config.Servers. It stops with the row.
func unlisted(name string) work {
	return func(w *world) {
		s, err := genserver.Start(w.b.Kernel(), name, w.serve(&process{Cluster: w.b.Cluster}))
		must(w.t, err)
		context.AfterFunc(w.ctx, s.Kill)
	}
}

// A sender sends the nth job of a stream.
type sender = func(n int, j job) error

// stream sends a job at each interval, for 30 s. A job is accepted if its sender gets no error.
func stream(open func(*world) sender, interval time.Duration, steps ...step) work {
	return repeat(open, interval, job{Steps: steps, Tally: ofStream})
}

// uncountedStream is a local stream of jobs that no sender relies on.
func uncountedStream(interval time.Duration, steps ...step) work {
	return repeat(local, interval, job{Steps: steps, Tally: ofNobody})
}

func repeat(open func(*world) sender, interval time.Duration, j job) work {
	return func(w *world) {
		send := open(w)
		ctx, cancel := context.WithTimeout(w.ctx, 30*sec)
		go func() {
			defer cancel()
			for n := 0; sleep(ctx, interval); n++ {
				if send(n, j) == nil {
					w.accepted[j.Tally].Add(1)
				}
			}
		}()
	}
}

// from returns a sender on b that uses the given context.
func from(ctx func(*world) context.Context) func(*world) sender {
	return func(w *world) sender {
		ctx := ctx(w)
		return func(_ int, j job) error { return w.send(ctx, w.b, j) }
	}
}

// The senders on b.
var (
	local = from(func(w *world) context.Context { return w.ctx })

	traced = from(func(w *world) context.Context { return genserver.WithTrace(w.ctx, map[string]string{"id": "1"}) })

	keepsInit = from(func(w *world) context.Context {
		ctx, _ := w.b.contexts.Load("other")
		return ctx.(context.Context)
	})

	timersFunction = from(func(w *world) context.Context {
		kept := make(chan context.Context, 1)
		w.b.server("other").SendAfter(0, "async context", kept)
		return <-kept
	})

	keepsCast = from(func(w *world) context.Context {
		kept := make(chan context.Context, 1)
		must(w.t, genserver.Cast(w.ctx, w.b.Kernel(), "other", "context", kept))
		return <-kept
	})
)

// remote is a sender on a, which names the node.
func remote(w *world) sender {
	return func(_ int, j job) error {
		j.Steps = slices.Clone(j.Steps)
		j.Steps[0].Node = "b"
		return w.send(w.ctx, w.a, j)
	}
}

// pooled is like remote, but uses the pool if there is one.
func pooled(w *world) sender {
	if w.pool == "none" {
		return remote(w)
	}
	return func(n int, j job) error {
		return w.a.Pool("front").Cast(w.ctx, membership.KeyCall{Key: strconv.Itoa(n), Server: j.Steps[0].To, Event: "step", Value: j})
	}
}
