package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A journal collects warnings and errors.
type journal struct{ log[string] }

func (j *journal) Write(line []byte) (int, error) {
	j.add(string(line))
	return len(line), nil
}

func (j *journal) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// want checks that exactly n lines contain all of the parts.
func (j *journal) want(t *testing.T, n int, parts ...string) {
	t.Helper()
	lines, got := j.list(), 0
	for _, line := range lines {
		matches := true
		for _, part := range parts {
			matches = matches && strings.Contains(line, part)
		}
		if matches {
			got++
		}
	}
	if got != n {
		t.Errorf("%d lines have %q, want %d:\n%s", got, parts, n, strings.Join(lines, ""))
	}
}

// withJournal runs test with servers on a node that logs to a journal, and with a remote caller.
func withJournal(t *testing.T, test func(p *place, j *journal)) {
	t.Helper()
	bubble(t, func(w *world) {
		j := new(journal)
		k := w.node("c", func(c *transport.Config) { c.Logger = j.logger() })
		j.all = nil // the warning about insecure mode
		w.know("a", "c")
		test(&place{w, w.nodes["a"], k}, j)
	})
}

func explode(context.Context) (int, error) { panic("out of range") }

// troubled has one event for each way in which a server can fail.
func troubled(_ context.Context, s *genserver.Server) error {
	fail := func(context.Context) (int, error) { return 0, errors.New("disk is full") }
	for event, f := range map[string]func(context.Context) (int, error){"panic": explode, "fail": fail} {
		genserver.Handle(s, event, func(ctx context.Context, _ genserver.From, _ int) (int, error) { return f(ctx) })
		genserver.Handle(s, "async "+event, func(ctx context.Context, from genserver.From, _ int) (int, error) {
			return genserver.Async(ctx, from, f)
		})
	}
	genserver.Handle(s, "panic after Kill", func(ctx context.Context, _ genserver.From, _ int) (int, error) {
		s.Kill()
		return explode(ctx)
	})
	genserver.Handle(s, "panic in OnStop", func(ctx context.Context, _ genserver.From, _ int) (int, error) {
		s.OnStop(func(error) { explode(ctx) })
		return 0, s.Stop(ctx)
	})
	return nil
}

func TestPanicIsLoggedOnceWithItsStack(t *testing.T) {
	for _, event := range []string{"panic", "async panic", "panic after Kill", "panic in OnStop"} {
		t.Run(event, func(t *testing.T) {
			withJournal(t, func(p *place, j *journal) {
				p.start("worker", troubled)
				want(p.t, cast(p, "worker", event, 1), nil)
				j.want(p.t, 1)
				j.want(p.t, 1, "ERROR", "server=worker", "out of range", "explode")
			})
		})
	}
}

func TestKeyedServersShareALimitOnRepeats(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		for key := range 10 {
			s := p.start(fmt.Sprint("$cart/", key), troubled)
			_, err := call[int](p, s.Name(), "panic", 1)
			want(p.t, err, transport.ErrCrashed)
		}
		j.want(p.t, 1)
		j.want(p.t, 1, "$cart/0", "explode")
	})
}

func TestFailedCastsAreLoggedOncePerMinute(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		p.start("worker", troubled)
		_, err := call[int](p, "worker", "typo", 1)
		want(p.t, err, transport.ErrNoHandler)
		j.want(p.t, 0) // the caller has the error

		for range 5 {
			for event, value := range map[string]any{"typo": 1, "panic": "no number", "fail": 1, "async fail": 1} {
				want(p.t, cast(p, "worker", event, value), nil)
			}
		}
		j.want(p.t, 4, "WARN", "server=worker", "from=a")
		j.want(p.t, 1, "event=fail", "disk is full")
		j.want(p.t, 1, `event="async fail"`, "disk is full")

		elapse(time.Minute)
		want(p.t, cast(p, "worker", "typo", 1), nil)
		j.want(p.t, 1, "event=typo", "repeats=4")
	})
}

func TestManyUnknownEventsHideNoCrash(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		p.start("worker", troubled)
		for i := range 200 {
			want(p.t, cast(p, "worker", fmt.Sprint("typo", i), 1), nil)
			if i == 99 {
				j.want(p.t, 64)
				elapse(time.Minute)
			}
		}
		want(p.t, cast(p, "worker", "panic", 1), nil)
		j.want(p.t, 128, "cast failed")
		j.want(p.t, 1, "server crashed")
	})
}

func TestLostLocalCastsAreLogged(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		p.here = p.there
		s := p.start("worker", troubled)
		s.Pause()
		want(p.t, s.SetMailbox(genserver.Mailbox{Len: 2, Policy: genserver.DropOldest}), nil)
		for range 5 {
			want(p.t, cast(p, "worker", "fail", 1), nil)
		}
		s.Kill()
		j.want(p.t, 1, "server=worker", "reason=dropped")
		j.want(p.t, 1, "server=worker", "reason=no-server")
	})
}

// failRestarts starts a supervisor whose child crashes, and then never starts again.
func failRestarts(p *place) *genserver.Server {
	starts := 0
	init := func(ctx context.Context, s *genserver.Server) error {
		starts++
		if starts > 1 {
			return errors.New("database is down")
		}
		return troubled(ctx, s)
	}
	s := p.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: "worker", Init: init}}}))
	want(p.t, cast(p, "worker", "typo", 1), nil)
	want(p.t, cast(p, "worker", "panic", 1), nil)
	<-s.Done()
	return s
}

func TestSupervisorThatGivesUpNamesTheChildAndTheCause(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		err := failRestarts(p).Err()
		if err != genserver.ErrGaveUp {
			p.t.Errorf("the supervisor ended with %v, want ErrGaveUp itself", err)
		}
		j.want(p.t, 1, "failed to restart", "server=worker", "database is down")
		j.want(p.t, 1, "gave up", "server=sup", "worker", "database is down")
	})
}

func TestWarningsReachTheDefaultLogger(t *testing.T) {
	bubble(t, func(w *world) {
		j := new(journal)
		defer slog.SetDefault(slog.Default())
		slog.SetDefault(j.logger())

		quiet := w.node("c", func(c *transport.Config) { c.Logger = slog.New(slog.DiscardHandler) })
		failRestarts(&place{w, quiet, quiet})
		j.want(w.t, 0)

		unset := w.node("d", func(c *transport.Config) { c.Logger = nil })
		failRestarts(&place{w, unset, unset})
		j.want(w.t, 1, "out of range", "explode")
		j.want(w.t, 0, "level=INFO")

		if _, err := unset.Connect(context.Background(), w.nodes["b"].Addr()); err != nil {
			w.t.Fatal(err)
		}
		want(w.t, genserver.Cast(context.Background(), unset, "mailer@b", "send", 0), nil)
		elapse(time.Second)
		j.want(w.t, 1, "level=WARN", "mailer")
	})
}

// The observer is also called for the crash that its own panic causes.
func TestPanicInAnObserverCrashesOnlyItsServer(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		s := p.start("worker", troubled)
		s.Observe(func(genserver.Observation) { panic("no such label") })
		want(p.t, cast(p, "worker", "fail", 1), nil)
		<-s.Done()
		want(p.t, s.Err(), transport.ErrCrashed)
		j.want(p.t, 1, "Observe callback panicked", "no such label")
	})
}

func TestOverloadIsLoggedWhenItBeginsAndEnds(t *testing.T) {
	bubble(t, func(w *world) {
		j := new(journal)
		k := w.node("c", func(c *transport.Config) { c.Logger = slog.New(slog.NewTextHandler(j, nil)) })
		l := startLoaded(&place{w, k, k}, "s", false, 1)
		l.offer(0.8, 3*time.Second)
		j.want(t, 0, "overloaded")

		l.offer(2, 10*time.Second)
		j.want(t, 1, "level=WARN", "server is overloaded", "server=s")
		j.want(t, 1, "overloaded")

		elapse(20 * time.Second)
		j.want(t, 1, "level=INFO", "server is no longer overloaded", "server=s")
		j.want(t, 2, "overloaded")
	})
}
