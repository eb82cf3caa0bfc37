package lifecycle_test

// This file defines async.txt: the cause of an Async function, by its server's name and its context, by the
// operations that it can delay. The server is supervised, and has a bound of 1.

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// causes lists the ways in which the event "subject", which starts the function, can come about.
var causes = []struct {
	name  string
	begin func(x *subject, f task)
}{
	{"call", func(x *subject, f task) { go x.call(background, "subject", f) }},
	{"cast", func(x *subject, f task) { _ = x.cast(background, "subject", f) }},
	{"remote cast", func(x *subject, f task) {
		_ = genserver.Cast(background, x.startPeer(), x.name+"@a", "subject", x.message(f))
	}},
	{"cast>async>cast", func(x *subject, f task) { _ = x.cast(background, "async", x.casting("subject", f)) }},
	{"init>cast", func(x *subject, f task) { _ = x.cast(x.initCtx, "subject", f) }},
	{"timer", func(x *subject, f task) { x.timer("subject", f) }},
	{"timer>cast", func(x *subject, f task) { x.timer("do", x.casting("subject", f)) }},
	{"timer>async>cast", func(x *subject, f task) { x.timer("async", x.casting("subject", f)) }},
	{"timer>async>call", func(x *subject, f task) {
		x.timer("async", func(ctx context.Context) {
			_ = x.call(ctx, "subject", f)

			// The call times out just as a stop ceases to wait for this function, and either could come first.
			sleep(ctx, ms)
		})
	}},
	{"timer>async>cast>async>cast", func(x *subject, f task) { x.timer("async", x.casting("async", x.casting("subject", f))) }},
}

// casting returns a task that casts f to the subject.
func (x *subject) casting(event string, f task) task {
	return func(ctx context.Context) { _ = x.cast(ctx, event, f) }
}

// contexts lists the contexts that the handler can pass to Async.
var contexts = []struct {
	name string
	wrap func(context.Context) context.Context
}{
	{"own", func(ctx context.Context) context.Context { return ctx }},
	{"detached", genserver.Detach},
	{"traced", func(ctx context.Context) context.Context {
		return genserver.WithTrace(ctx, map[string]string{"id": "1"})
	}},
	{"Background", func(context.Context) context.Context { return background }},
}

// A reporter sends the function's report to its server.
type reporter = func(ctx context.Context, x *subject) error

func reportDirectly(ctx context.Context, x *subject) error {
	return genserver.Cast(ctx, x.kernel, x.name, "ping", 0)
}

// reportFromInit reports from the init function of a server that starts on demand, as an entity does.
func reportFromInit(caller context.Context, x *subject) error {
	s, err := genserver.Start(x.kernel, "$helper/1", func(ctx context.Context, _ *genserver.Server) error {
		return reportDirectly(genserver.OnBehalfOf(ctx, caller), x)
	})
	if err == nil {
		s.Kill()
	}
	return err
}

func stopTree(x *subject) error { return x.top.Stop(background) }

var asyncOperations = []struct {
	name   string
	run    func(x *subject) error
	report reporter
}{
	{"call at the bound", func(x *subject) error {
		_, err := genserver.Call[bool](background, x.kernel, x.name, "ping", 0)
		return err
	}, reportDirectly},
	{"stop", stopTree, reportDirectly},
	{"stop, report by OnBehalfOf", stopTree, reportFromInit},
	{"stop in 3s", func(x *subject) error { return x.stopWithin(3 * sec) }, reportDirectly},
	{"stop with a queue", func(x *subject) error {
		_ = genserver.Cast(background, x.kernel, x.name, "ping", 0)
		return stopTree(x)
	}, reportDirectly},
	{"drain", drainServer, reportDirectly},
}

// drainable has the methods by which package membership drains a server.
type drainable interface {
	Finishing(began, patience time.Time, errandLimit, asyncLimit time.Duration) (busy func() bool)
	Unfinished() int
}

func (x *subject) drainable() drainable {
	service, _ := x.kernel.Lookup(x.name)
	return service.(drainable)
}

func drainServer(x *subject) error {
	busy := x.drainable().Finishing(time.Now(), time.Now().Add(time.Minute), time.Minute, time.Minute)
	for busy() {
		elapse(5 * ms)
	}
	return nil
}

func TestAsyncTable(t *testing.T) {
	tb := &table{
		file:    "async.txt",
		names:   []string{"cause", "server", "context", "operation"},
		results: []string{"time", "error", "finished", "logged", "reports", "unfinished"},
	}
	for _, cause := range causes {
		for _, name := range []string{"room", "$room/1"} {
			for _, c := range contexts {
				for _, op := range asyncOperations {
					tb.add(func(t *testing.T) []any {
						x := newSubject(t, name, func(s *genserver.Server) { s.SetMaxAsync(1) })
						child := genserver.Child{Name: name, Init: x.init}
						x.top = x.start(x.kernel, "top", genserver.Supervise(genserver.Group{Children: []genserver.Child{child}}))
						genserver.Handle(x.first, "subject", x.asyncHandler(c.wrap))
						return playAsync(x, cause.begin, op.run, op.report)
					}, cause.name, name, c.name, op.name)
				}
			}
		}
	}
	tb.check(t)
}

// playAsync returns the result of a row. The function reports after 1 s, and finishes after 8 s. The column
// unfinished is the number of requests that a node would log if it closed in place of the operation.
func playAsync(x *subject, begin func(*subject, task), operate func(*subject) error, report reporter) []any {
	var reported atomic.Bool
	begin(x, func(ctx context.Context) {
		if sleep(ctx, 1009*ms) {
			reported.Store(report(ctx, x) == nil)
			x.job(7001 * ms)(ctx)
		}
	})
	elapse(7 * ms)
	unfinished := x.drainable().Unfinished()

	began := time.Now()
	err := operate(x)
	took, finished := time.Since(began), x.finished.Load()

	elapse(time.Minute)
	return []any{took, errorName(err), finished, x.log.warned.Load(), reported.Load(), unfinished}
}
