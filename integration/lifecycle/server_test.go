package lifecycle_test

// This file defines server.txt: one server's work, by its place in a tree, by a stop or a crash.

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var background = context.Background()

// A serverWork begins some work, 7 ms before the operation.
type serverWork struct {
	name  string
	begin func(x *subject)
}

// casts sends n jobs that take d.
func casts(n int, event string, d time.Duration) func(*subject) {
	return func(x *subject) {
		for range n {
			x.count(x.cast(background, event, x.job(d)))
		}
	}
}

// queuedWork is the work of a server that has any place.
var queuedWork = []serverWork{
	{"nothing", func(*subject) {}},
	{"4 casts of 1s", casts(4, "do", 1009*ms)},
	{"4 casts, paused", func(x *subject) {
		x.first.Pause()
		casts(4, "do", 11*ms)(x)
	}},
	{"5 casts of 1s, 3 blocked", func(x *subject) {
		must(x.t, x.first.SetMailbox(genserver.Mailbox{Len: 1}))
		for range 5 {
			go casts(1, "do", 1009*ms)(x)
			elapse(ms)
		}
	}},
	{"4 remote casts of 1s", remoteCasts(genserver.Mailbox{})},
	{"4 remote casts of 1s, 2 blocked", remoteCasts(genserver.Mailbox{Len: 1})},
	{"endless handler", casts(1, "do", forever)},
	{"deaf handler of 20s", func(x *subject) {
		x.count(x.cast(background, "do", func(context.Context) { x.job(20011 * ms)(background) }))
	}},
	{"call's Async of 2s", func(x *subject) {
		x.count(nil)
		go x.call(background, "async", x.job(2003*ms))
	}},
	{"remote call's Async of 2s", func(x *subject) {
		x.count(nil)
		go genserver.Call[bool](background, x.startPeer(), "s@a", "async", x.message(x.job(2003*ms)))
	}},
	{"cast's Async of 2s", casts(1, "async", 2003*ms)},
	{"cast's Async of 2.7s", casts(1, "async", 2707*ms)},
	{"cast's endless Async", casts(1, "async", forever)},
	{"cast's endless Async, late OnStop", func(x *subject) {
		casts(1, "async", forever)(x)
		x.first.SendAfter(skewed(101*ms), "do", x.message(func(context.Context) { x.onStop(func() { elapse(211 * ms) }) }))
	}},
	{"cast's endless Async, slow ticks", func(x *subject) {
		casts(1, "async", forever)(x)
		x.first.Every(skewed(401*ms), "do", x.message(func(ctx context.Context) { sleep(ctx, 307*ms) }))
	}},
	{"cast's endless Async, late slow tick", func(x *subject) {
		casts(1, "async", forever)(x)
		x.first.SendAfter(skewed(2803*ms), "do", x.message(func(ctx context.Context) { sleep(ctx, 307*ms) }))
	}},
	{"Async that reports", func(x *subject) {
		x.count(x.cast(background, "async", func(ctx context.Context) {
			sleep(ctx, 1009*ms)
			_ = x.cast(ctx, "do", x.job(11*ms)) // the job is lost if this fails
		}))
	}},
	{"timer's endless Async", func(x *subject) { x.timer("async", x.job(forever)) }},
	{"timer's cast, endless Async", func(x *subject) {
		x.timer("do", func(ctx context.Context) { _ = x.cast(ctx, "async", x.job(forever)) })
	}},
}

func remoteCasts(m genserver.Mailbox) func(*subject) {
	return func(x *subject) {
		must(x.t, x.first.SetMailbox(m))
		peer := x.startPeer()
		for range 4 {
			x.count(genserver.Cast(background, peer, "s@a", "do", x.message(x.job(1009*ms))))
			elapse(ms)
		}
	}
}

// A route sends a call to the subject's sibling.
type route = func(ctx context.Context) error

var routes = []struct {
	name string
	open func(x *subject) route
}{
	{"sibling", func(x *subject) route { return ping(x, "sibling", "ping", 0) }},
	{"sibling through a server", func(x *subject) route {
		x.start(x.kernel, "relay", serveRelay)
		return ping(x, "relay", "pass", "sibling")
	}},
	{"sibling through a node", func(x *subject) route {
		x.startPeer()
		return ping(x, "relay@b", "pass", "sibling@a")
	}},
}

func ping(x *subject, ref, event string, value any) route {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 7001*ms)
		defer cancel()
		_, err := genserver.Call[bool](ctx, x.kernel, ref, event, value)
		return err
	}
}

// A caller begins calls that a restart of the sibling holds back. It may fail only those that it waits for.
var callers = []struct {
	name  string
	begin func(x *subject, call task)
}{
	{"handler", func(x *subject, call task) { _ = x.cast(background, "do", slowly(call)) }},
	{"timer's handler", func(x *subject, call task) { x.timer("do", slowly(call)) }},
	{"Async", func(x *subject, call task) { _ = x.cast(background, "async", slowly(call)) }},
	{"cast's goroutine", func(x *subject, call task) { _ = x.cast(background, "do", inGoroutine(call)) }},
	{"traced cast's goroutine", func(x *subject, call task) {
		_ = x.cast(genserver.WithTrace(background, map[string]string{"id": "1"}), "do", inGoroutine(call))
	}},
	{"timer's goroutine", func(x *subject, call task) { x.timer("do", inGoroutine(call)) }},
	{"crashed timer's goroutine", func(x *subject, call task) {
		x.timer("do", func(ctx context.Context) {
			inGoroutine(call)(ctx)
			panic("as planned")
		})
	}},
	{"init's goroutine", func(x *subject, call task) { inGoroutine(call)(x.initCtx) }},
	{"init's detached goroutine", func(x *subject, call task) { inGoroutine(call)(genserver.Detach(x.initCtx)) }},
	{"OnStop", func(x *subject, call task) { x.onStop(func() { call(background) }) }},
	{"OnStop with a cast's context", func(x *subject, call task) {
		_ = x.cast(background, "do", func(ctx context.Context) { x.onStop(func() { call(ctx) }) })
	}},
	{"OnStop's goroutine", func(x *subject, call task) {
		x.onStop(func() {
			var flush sync.WaitGroup
			flush.Go(func() { call(x.initCtx) })
			flush.Wait()
		})
	}},
}

// slowly delays a task until the operation has begun.
func slowly(f task) task {
	return func(ctx context.Context) {
		elapse(53 * ms)
		f(ctx)
	}
}

// inGoroutine returns a task that leaves its context to a goroutine, which runs f ten times.
func inGoroutine(f task) task {
	return func(ctx context.Context) {
		go func() {
			for range 10 {
				elapse(13 * ms)
				f(ctx)
			}
		}()
	}
}

// callingWork is the work of a server that has a sibling.
func callingWork() (works []serverWork) {
	for _, c := range callers {
		for _, r := range routes {
			works = append(works, serverWork{c.name + " calls " + r.name, func(x *subject) {
				send := r.open(x)
				c.begin(x, func(ctx context.Context) {
					err := send(ctx)
					x.count(err)
					if err == nil {
						x.finished.Add(1)
					}
				})
			}})
		}
	}
	return works
}

// A place is a tree of servers. A supervised subject has a sibling, and a nested one an uncle too.
type place struct {
	name    string
	servers []string
	onStop  bool // the subject has an OnStop function of 211 ms
	top     func(x *subject) initFunc
}

var places = []place{
	{"alone", []string{"s"}, true, func(x *subject) initFunc { return x.init }},
	{"alone, no OnStop", []string{"s"}, false, func(x *subject) initFunc { return x.init }},
	{"child", []string{"top", "s", "sibling"}, true, func(x *subject) initFunc {
		return group("sibling", genserver.Child{Name: "s", Init: x.init}, 0)
	}},
	{"child, backoff", []string{"top", "s", "sibling"}, true, func(x *subject) initFunc {
		return group("sibling", genserver.Child{Name: "s", Init: x.init}, 1511*ms)
	}},
	{"temporary", []string{"top", "s", "sibling"}, true, func(x *subject) initFunc {
		return group("sibling", genserver.Child{Name: "s", Init: x.init, Restart: genserver.Temporary}, 0)
	}},
	{"nested", []string{"top", "s", "sibling", "uncle"}, true, func(x *subject) initFunc {
		parent := group("sibling", genserver.Child{Name: "s", Init: x.init}, 0)
		return group("uncle", genserver.Child{Name: "parent", Init: parent}, 0)
	}},
}

// group returns a supervisor that restarts both of its children if one crashes.
func group(first string, second genserver.Child, backoff time.Duration) initFunc {
	return genserver.Supervise(genserver.Group{
		Strategy: genserver.OneForAll,
		Children: []genserver.Child{{Name: first, Init: serveBasics}, second},
		Backoff:  transport.Backoff{Min: backoff, Max: backoff},
	})
}

// A serverOperation applies to the places that have the server needs.
type serverOperation struct {
	name, needs string
	run         func(x *subject) error
}

var stops = []serverOperation{
	{"stop in 3s", "s", func(x *subject) error { return x.stopWithin(3 * sec) }},
	{"stop in 30s", "s", func(x *subject) error { return x.stopWithin(30 * sec) }},
	{"kill", "s", func(x *subject) error {
		x.top.Kill()
		return nil
	}},
	{"sibling crashes, stop in 30s", "sibling", func(x *subject) error {
		x.crash("sibling")
		elapse(101 * ms)
		return x.stopWithin(30 * sec)
	}},
}

var crashes = []serverOperation{
	{"it crashes", "s", restart("s")},
	{"its Async crashes", "s", func(x *subject) error {
		close(x.fuse)
		return x.awaitRestart("s")
	}},
	{"sibling crashes", "sibling", restart("sibling")},
	{"uncle crashes", "uncle", restart("uncle")},
}

// crash crashes a server, ahead of its queued messages.
func (x *subject) crash(name string) {
	_, _ = genserver.Do[bool](background, x.kernel, genserver.Message{Ref: name, Event: "crash", Value: 0, Urgent: true})
}

func restart(name string) func(x *subject) error {
	return func(x *subject) error {
		x.crash(name)
		return x.awaitRestart(name)
	}
}

// awaitRestart calls a server once its crash has been reported.
func (x *subject) awaitRestart(name string) error {
	elapse(ms)
	ctx, cancel := context.WithTimeout(background, time.Minute)
	defer cancel()
	_, err := genserver.Call[bool](ctx, x.kernel, name, "ping", 0)
	return err
}

// serverTable returns the table for servers that call configure in their init functions.
func serverTable(configure func(*genserver.Server)) *table {
	tb := &table{
		file:    "server.txt",
		names:   []string{"work", "place", "operation"},
		results: []string{"time", "error", "finished", "lost", "refused", "logged", "OnStop"},
	}
	addRows := func(works []serverWork, needs string, operations []serverOperation) {
		for _, w := range works {
			for _, p := range places {
				for _, op := range operations {
					if slices.Contains(p.servers, needs) && slices.Contains(p.servers, op.needs) {
						tb.add(func(t *testing.T) []any { return playServer(t, configure, w, p, op) }, w.name, p.name, op.name)
					}
				}
			}
		}
	}
	addRows(queuedWork, "s", slices.Concat(stops, crashes))
	addRows(callingWork(), "sibling", crashes)
	return tb
}

// playServer returns the result of a row. It counts the OnStop functions when the operation returns, and the jobs
// a minute later.
func playServer(t *testing.T, configure func(*genserver.Server), w serverWork, p place, op serverOperation) []any {
	x := newSubject(t, "s", configure)
	x.top = x.start(x.kernel, p.servers[0], p.top(x))
	if p.onStop {
		x.onStop(func() { elapse(211 * ms) })
	}
	x.plantCrash()
	w.begin(x)
	elapse(7 * ms)

	began := time.Now()
	err := op.run(x)
	var took any = time.Since(began)
	synctest.Wait()
	cleaned := x.cleaned.Load()

	// A backoff has a random length.
	if strings.HasSuffix(p.name, "backoff") && strings.HasSuffix(op.name, "crashes") {
		took = none
	}

	elapse(time.Minute)
	finished := x.finished.Load()
	return []any{took, errorName(err), finished, x.accepted.Load() - finished, x.refused.Load(), x.log.warned.Load(), cleaned}
}

func TestServerTable(t *testing.T) {
	serverTable(func(*genserver.Server) {}).check(t)
}

// These settings serve only speed or load.
func TestSettingsChangeNoRowOfTheServerTable(t *testing.T) {
	settings := map[string]func(*genserver.Server){
		"SetInline":   func(s *genserver.Server) { s.SetInline(true) },
		"SetMaxAsync": func(s *genserver.Server) { s.SetMaxAsync(2) },
		"SetWorkers": func(s *genserver.Server) {
			w := genserver.NewWorkers()
			s.SetWorkers(w)
			go func() {
				<-s.Done()
				w.Close()
			}()
		},
	}
	for name, configure := range settings {
		t.Run(name, func(t *testing.T) { serverTable(configure).compare(t) })
	}
}
