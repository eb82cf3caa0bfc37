package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A deposit adds N to an account, after the given work.
type deposit struct {
	Key  string
	N    int
	Work time.Duration
	Then string // "crash", "stop" or "kill"
}

var (
	depositTo    = genserver.Method[deposit, int]{Server: "accounts", Name: "deposit"}
	errNoAccount = genserver.NewError("no-account", "no such account")
)

// A bank keeps a sum for each key in a child, which loads it in init and saves it in OnStop.
type bank struct {
	idle, save time.Duration
	configure  func(s *genserver.Server, key string) // called by each child's init; may be nil

	children *genserver.Children
	canceled atomic.Int64 // the deposits whose context has ended during their work

	mu                   sync.Mutex
	saved                map[string]int
	starts, saving, peak int
}

func (b *bank) init(_ context.Context, s *genserver.Server) error {
	b.children = genserver.NewChildren(s, b.idle, b.account)
	b.children.Route(depositTo, func(d deposit) string {
		if d.Key == "bad key" {
			panic("as planned")
		}
		return d.Key
	})
	return nil
}

func (b *bank) account(_ context.Context, s *genserver.Server, key string) error {
	if key == "unknown" {
		return errNoAccount
	}
	sum := b.load(key)
	depositTo.On(s.Name()).Handle(s, func(ctx context.Context, _ genserver.From, d deposit) (int, error) {
		if d.Work > 0 {
			select {
			case <-time.After(d.Work):
			case <-ctx.Done():
				b.canceled.Add(1)
				return 0, ctx.Err()
			}
		}
		sum += d.N
		switch d.Then {
		case "crash":
			panic("as planned")
		case "stop":
			return sum, s.Stop(ctx)
		case "kill":
			s.Kill()
		}
		return sum, nil
	})
	s.OnStop(func(error) { b.store(key, sum) })
	if b.configure != nil {
		b.configure(s, key)
	}
	return nil
}

func (b *bank) load(key string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.starts++
	return b.saved[key]
}

func (b *bank) store(key string, sum int) {
	b.mu.Lock()
	b.saving++
	b.peak = max(b.peak, b.saving)
	b.mu.Unlock()
	elapse(b.save)

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.saved == nil {
		b.saved = make(map[string]int)
	}
	b.saved[key] = sum
	b.saving--
}

func (b *bank) total() (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, sum := range b.saved {
		n += sum
	}
	return n
}

func (p *place) deposit(d deposit) (int, error) {
	return depositTo.Call(context.Background(), p.here, p.there.ID(), d)
}

func (p *place) castDeposit(d deposit) {
	p.t.Helper()
	want(p.t, depositTo.Cast(context.Background(), p.here, p.there.ID(), d), nil)
}

func (p *place) wantSum(d deposit, sum int) {
	p.t.Helper()
	if got, err := p.deposit(d); got != sum || err != nil {
		p.t.Fatalf("%+v = %d, %v, want %d", d, got, err, sum)
	}
}

func TestRequestWaitsForTheOnStopOfThePreviousChild(t *testing.T) {
	for _, end := range []string{"idle", "crash", "stop", "kill", "Children.Stop"} {
		t.Run(end, func(t *testing.T) {
			everywhere(t, func(p *place) {
				b := &bank{idle: time.Second, save: 300 * time.Millisecond}
				parent := p.start("accounts", b.init)
				for i := 1; i <= 10; i++ { // more than a supervisor's intensity
					p.wantSum(deposit{Key: "ada", N: 1}, i)
					switch end {
					case "idle":
						elapse(b.idle)
					case "Children.Stop":
						b.children.Stop("ada")
					default:
						p.castDeposit(deposit{Key: "ada", Then: end})
					}
					elapse(b.save / 3)
				}

				elapse(time.Minute)
				if keys := b.children.Keys(); len(keys) > 0 || b.total() != 10 || b.starts != 10 {
					p.t.Errorf("keys %q, %d starts and a total of %d, want none, 10 and 10", keys, b.starts, b.total())
				}
				if stats := parent.Stats(); stats.Handled < 10 || stats.Children != 0 || (stats.Crashes == 10) != (end == "crash") {
					p.t.Errorf("the parent has %+v", stats)
				}
			})
		})
	}
}

func TestAnyStringIsAKey(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		b := &bank{configure: func(s *genserver.Server, _ string) {
			if label := genserver.Label(s.Name()); label != "accounts" {
				w.t.Errorf("%q has the label %q", s.Name(), label)
			}
		}}
		p.start("accounts", b.init)
		long := strings.Repeat("x", 1000)
		for _, key := range []string{"", "a@b", "a/b", "a%2Fb", "a b", "a+b", "\xff", "\xfe", long, long + "y"} {
			p.wantSum(deposit{Key: key, N: 1}, 1)
		}
	})
}

func TestFailureAffectsOnlyItsKey(t *testing.T) {
	everywhere(t, func(p *place) {
		b := new(bank)
		p.start("accounts", b.init)
		for i := 1; i <= 5; i++ {
			_, err := p.deposit(deposit{Key: "unknown"})
			want(p.t, err, errNoAccount)
			_, err = p.deposit(deposit{Key: "bad key"})
			want(p.t, err, transport.ErrBadRequest)
			_, err = call[int](p, "accounts", "deposit", "not a deposit")
			want(p.t, err, transport.ErrBadRequest)
			_, err = p.deposit(deposit{Key: "bob", Then: "crash"})
			want(p.t, err, transport.ErrCrashed)
			p.wantSum(deposit{Key: "ada", N: 1}, i)
		}
	})
}

func TestCastToAChildThatFailsToStartIsReported(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		p.start("accounts", new(bank).init)
		p.castDeposit(deposit{Key: "unknown"})
		elapse(time.Second)
		j.want(p.t, 1, "child failed to start", "server=accounts", "no such account")
		if got := p.dropped("a", "accounts"); got["dropped"] != 1 {
			p.t.Errorf("the sender was told of %v", got)
		}
	})
}

func TestFullChildDelaysNoOtherKey(t *testing.T) {
	everywhere(t, func(p *place) {
		b := &bank{configure: func(s *genserver.Server, _ string) { _ = s.SetMailbox(genserver.Mailbox{Len: 2}) }}
		parent := p.start("accounts", b.init)
		p.castDeposit(deposit{Key: "slow", Work: time.Minute})
		settle()

		began := time.Now()
		for range 5 {
			p.castDeposit(deposit{Key: "slow", N: 1})
		}
		_, err := p.deposit(deposit{Key: "slow"})
		want(p.t, err, transport.ErrOverload)
		p.wantSum(deposit{Key: "ada", N: 1}, 1)
		took(p.t, began, 0)

		if stats := parent.Stats(); !transport.NotDelivered(err) || stats.Overloads != 4 || stats.Waiting != 2 || stats.Children != 2 {
			p.t.Errorf("the call failed with %v, and the parent has %+v", err, stats)
		}
		if got := p.dropped("a", "accounts"); p.here != p.there && got["overload"] != 3 {
			p.t.Errorf("the sender was told of %v, want 3 overloads", got)
		}
	})
}

func TestCallerCancelsACallThatHasMovedToAChild(t *testing.T) {
	everywhere(t, func(p *place) {
		b := new(bank)
		p.start("accounts", b.init)
		for range 2 { // the first call starts the child
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(time.Second, cancel)
			began := time.Now()
			_, err := depositTo.Call(ctx, p.here, p.there.ID(), deposit{Key: "ada", Work: time.Hour})
			want(p.t, err, transport.ErrCanceled)
			took(p.t, began, time.Second)
		}
		_, err := p.deposit(deposit{Key: "bob", Work: time.Hour})
		want(p.t, err, transport.ErrTimeout)

		if settle(); b.canceled.Load() != 3 {
			p.t.Errorf("%d handlers were canceled, want 3", b.canceled.Load())
		}
	})
}

func TestLostConnectionCancelsTheCallsOfChildren(t *testing.T) {
	bubble(t, func(w *world) {
		p, b := &place{w, w.nodes["a"], w.nodes["b"]}, new(bank)
		p.start("accounts", b.init)
		go p.deposit(deposit{Key: "ada", Work: time.Hour})
		elapse(time.Second)
		w.net.Kill("a")
		if settle(); b.canceled.Load() != 1 {
			w.t.Error("the handler still runs")
		}
	})
}

func TestChildThatCallsItsOwnKeyIsACycle(t *testing.T) {
	everywhere(t, func(p *place) {
		p.start("accounts", func(_ context.Context, s *genserver.Server) error {
			children := genserver.NewChildren(s, 0, func(ctx context.Context, s *genserver.Server, key string) error {
				depositTo.On(s.Name()).Handle(s, func(ctx context.Context, _ genserver.From, d deposit) (int, error) {
					if d.Then == "" {
						return d.N, nil
					}
					return depositTo.Call(ctx, s.Kernel(), s.Node(), deposit{Key: d.Then, N: d.N})
				})
				return nil
			})
			children.Route(depositTo, func(d deposit) string { return d.Key })
			return nil
		})

		p.wantSum(deposit{Key: "ada", N: 7, Then: "bob"}, 7)
		_, err := p.deposit(deposit{Key: "ada", Then: "ada"})
		if !strings.Contains(fmt.Sprint(err), transport.ErrCallCycle.Error()) {
			p.t.Errorf("error is %v, want a cycle", err)
		}
	})
}

func TestNumberOfChildrenIsBounded(t *testing.T) {
	everywhere(t, func(p *place) {
		b := &bank{idle: time.Second}
		p.start("accounts", b.init)
		b.children.SetMaxChildren(2)
		p.wantSum(deposit{Key: "ada", N: 1}, 1)
		p.wantSum(deposit{Key: "bob", N: 1}, 1)

		_, err := p.deposit(deposit{Key: "eve"})
		want(p.t, err, transport.ErrOverload)
		if !transport.NotDelivered(err) || !strings.Contains(err.Error(), "limit of 2") {
			p.t.Errorf("error is %v", err)
		}
		elapse(2 * time.Second)
		p.wantSum(deposit{Key: "eve", N: 1}, 1)
	})
}

// Forty children need 40 s with four turns at once, which exceeds both the time of one OnStop function and a supervisor's limit.
func TestChildrenStopConcurrentlyAndBeforeTheParentsOnStop(t *testing.T) {
	for _, supervised := range []bool{false, true} {
		withJournal(t, func(p *place, j *journal) {
			b := &bank{save: 4 * time.Second}
			var savedBefore int
			name, init := "accounts", func(ctx context.Context, s *genserver.Server) error {
				err := b.init(ctx, s)
				b.children.SetMaxOnStop(4)
				s.OnStop(func(error) { savedBefore = b.total() })
				return err
			}
			if supervised {
				name, init = "top", genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: name, Init: init}}})
			}
			top := p.start(name, init)
			for i := range 40 {
				p.wantSum(deposit{Key: fmt.Sprint(i), N: 1}, 1)
			}

			began := time.Now()
			want(p.t, top.Stop(context.Background()), nil)
			took(p.t, began, 40*time.Second)
			if savedBefore != 40 || b.peak != 4 {
				p.t.Errorf("saved %d of 40, and %d at once", savedBefore, b.peak)
			}
			j.want(p.t, 0)
		})
	}
}

func TestStopReportsTheChildrenThatItLeavesUnflushed(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		b := &bank{save: time.Second}
		parent := p.start("accounts", b.init)
		b.children.SetMaxOnStop(2)
		for i := range 10 {
			p.wantSum(deposit{Key: fmt.Sprint(i), N: 1}, 1)
		}

		ctx, cancel := context.WithTimeout(context.Background(), 2500*time.Millisecond)
		defer cancel()
		want(p.t, parent.Stop(ctx), context.DeadlineExceeded)
		j.want(p.t, 1, "children had not finished", "server=accounts", "count=6")

		// The children of the next parent wait for those that are still saving.
		p.start("accounts", new(bank).init)
		for i := range 10 {
			_, err := p.deposit(deposit{Key: fmt.Sprint(i)})
			want(p.t, err, nil)
		}
		if b.total() != 10 {
			p.t.Errorf("new children started when %d of 10 had saved", b.total())
		}
	})
}

func TestSlowCallDelaysNoOtherChildsOnStop(t *testing.T) {
	everywhere(t, func(p *place) {
		b := new(bank)
		parent := p.start("accounts", b.init)
		p.wantSum(deposit{Key: "ada", N: 1}, 1)
		go p.deposit(deposit{Key: "slow", N: 10, Work: 3 * time.Second})
		settle()

		go parent.Stop(context.Background())
		if settle(); b.total() != 1 {
			p.t.Errorf("saved %d at once, want 1", b.total())
		}
		if <-parent.Done(); b.total() != 11 {
			p.t.Errorf("saved %d, want 11", b.total())
		}
	})
}

func TestOverdueOnStopDelaysItsKeyForFiveSeconds(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		b := &bank{save: 20 * time.Second}
		parent := p.start("accounts", b.init)
		p.wantSum(deposit{Key: "ada", N: 1, Then: "stop"}, 1)
		elapse(time.Second)
		p.wantSum(deposit{Key: "ada", N: 5}, 5)
		j.want(p.t, 1, "used up their time", "server=accounts")

		want(p.t, parent.Stop(context.Background()), nil)
		if b.total() != 5 {
			p.t.Errorf("the stop returned before the last OnStop function, with a total of %d", b.total())
		}
	})
}

func TestTimersKeepAChildAliveOnlyWhileTheyFail(t *testing.T) {
	everywhere(t, func(p *place) {
		var outage atomic.Bool
		b := &bank{idle: 10 * time.Second, configure: func(s *genserver.Server, _ string) {
			genserver.Handle(s, "flush", func(ctx context.Context, from genserver.From, _ int) (int, error) {
				return genserver.Async(ctx, from, func(ctx context.Context) (int, error) {
					elapse(1500 * time.Millisecond) // so that a function is always running
					if outage.Load() {
						return 0, errors.New("the database is down")
					}
					return depositTo.On(s.Name()).Call(ctx, s.Kernel(), s.Node(), deposit{})
				})
			})
			s.Every(time.Second, "flush", 0)
		}}
		p.start("accounts", b.init)

		outage.Store(true)
		p.wantSum(deposit{Key: "ada", N: 1}, 1)
		if elapse(time.Minute); len(b.children.Keys()) != 1 {
			p.t.Error("the child has ended while its flushes failed")
		}
		outage.Store(false)
		if elapse(15 * time.Second); len(b.children.Keys()) != 0 {
			p.t.Error("the timer keeps the child alive")
		}
	})
}

// A running function of a timer may be a subscription, so it does not keep its child alive.
func TestIdleEndCancelsAHangingFlushAndRunsOnStop(t *testing.T) {
	everywhere(t, func(p *place) {
		var canceled atomic.Bool
		b := &bank{idle: 10 * time.Second, configure: func(s *genserver.Server, _ string) {
			genserver.Handle(s, "flush", func(ctx context.Context, from genserver.From, _ int) (int, error) {
				return genserver.Async(ctx, from, func(ctx context.Context) (int, error) {
					<-ctx.Done()
					canceled.Store(true)
					return 0, ctx.Err()
				})
			})
			s.Every(time.Second, "flush", 0)
		}}
		p.start("accounts", b.init)
		p.wantSum(deposit{Key: "ada", N: 1}, 1)

		elapse(20 * time.Second)
		if keys := b.children.Keys(); len(keys) > 0 || !canceled.Load() || b.total() != 1 {
			p.t.Errorf("keys %q, canceled %v and a total of %d, want none, true and 1", keys, canceled.Load(), b.total())
		}
	})
}

func TestInterceptorsSeeARequestToAChildOnce(t *testing.T) {
	bubble(t, func(w *world) {
		var seen log[string]
		note := func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
			seen.add(r.Label)
			return ctx, func(err error) { seen.add(fmt.Sprint(err)) }, nil
		}
		k := w.node("c", func(c *transport.Config) { c.Interceptors = []transport.Interceptor{{Incoming: note}} })
		p := &place{w, k, k}
		p.start("accounts", new(bank).init)

		p.castDeposit(deposit{Key: "ada", N: 1})
		p.wantSum(deposit{Key: "ada", N: 1}, 2)
		settle()
		p.wantSum(deposit{Key: "ada", N: 1}, 3)
		if got, expected := strings.Join(seen.list(), " "), strings.TrimSpace(strings.Repeat("accounts <nil> ", 3)); got != expected {
			w.t.Errorf("the interceptor saw %q, want %q", got, expected)
		}
	})
}

func TestNewChildrenRejectsInvalidArguments(t *testing.T) {
	child := new(bank).account
	for name, use := range map[string]func(*genserver.Server){
		"negative idle time": func(s *genserver.Server) { genserver.NewChildren(s, -1, child) },
		"no init":            func(s *genserver.Server) { genserver.NewChildren(s, 0, nil) },
		"no key function":    func(s *genserver.Server) { genserver.NewChildren(s, 0, child).Route(depositTo, nil) },
		"two sets": func(s *genserver.Server) {
			genserver.NewChildren(s, 0, child)
			genserver.NewChildren(s, 0, child)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				_, err := genserver.Start(w.nodes["a"], "accounts", func(_ context.Context, s *genserver.Server) error {
					use(s)
					return nil
				})
				want(w.t, err, transport.ErrConfig)
			})
		})
	}
}

// A supervisor that stops does not restart a parent that is still stopping its children after a crash.
func TestStopReportsTheQueueOfACrashedParent(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		b := &bank{save: time.Second}
		parent := genserver.Child{Name: "accounts", Init: func(ctx context.Context, s *genserver.Server) error {
			genserver.Handle(s, "crash", func(context.Context, genserver.From, int) (int, error) { panic("as planned") })
			return b.init(ctx, s)
		}}
		top := p.start("top", genserver.Supervise(genserver.Group{Children: []genserver.Child{parent}}))
		p.wantSum(deposit{Key: "ada", N: 1}, 1)
		_, err := call[int](p, "accounts", "crash", 0)
		want(p.t, err, transport.ErrCrashed)

		results := make(chan error, 2)
		for _, from := range []*place{p, {p.world, p.there, p.there}} {
			from.castDeposit(deposit{Key: "ada", N: 10})
			go func() {
				_, err := from.deposit(deposit{Key: "ada", N: 100})
				results <- err
			}()
		}
		settle()
		want(p.t, top.Stop(context.Background()), nil)

		want(p.t, <-results, transport.ErrNoServer)
		want(p.t, <-results, transport.ErrNoServer)
		j.want(p.t, 1, "local casts were dropped", "server=accounts", "count=1")
		j.want(p.t, 1, "queued casts of other nodes were discarded", "server=accounts", "count=1")
		if got := p.dropped("a", "accounts"); got["no-server"] != 1 || b.total() != 1 {
			p.t.Errorf("the sender was told of %v, and the total is %d, want one cast and 1", got, b.total())
		}
	})
}

// The first init function of the key waits like a query on a dead connection.
func TestInitThatHangsDoesNotBlockItsKeyForever(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		b := new(bank)
		var hasHung atomic.Bool
		parent := p.start("accounts", func(_ context.Context, s *genserver.Server) error {
			children := genserver.NewChildren(s, 0, func(ctx context.Context, s *genserver.Server, key string) error {
				if !hasHung.Swap(true) {
					<-ctx.Done()
					return ctx.Err()
				}
				return b.account(ctx, s, key)
			})
			children.Route(depositTo, func(d deposit) string { return d.Key })
			return nil
		})
		_, err := p.deposit(deposit{Key: "ada", N: 10})
		want(p.t, err, transport.ErrTimeout)

		elapse(time.Minute)
		p.wantSum(deposit{Key: "ada", N: 1}, 1)
		j.want(p.t, 1, "child failed to start", "exceeded the limit of 1m0s")

		elapse(time.Hour) // the limit does not apply to a child that has started
		p.wantSum(deposit{Key: "ada", N: 1, Work: time.Second}, 2)
		want(p.t, parent.Stop(context.Background()), nil)
	})
}

// defers makes a child answer a call with the event "wait" after the given time, or never if that is 0.
func defers(s *genserver.Server, _ string) {
	waitFor.On(s.Name()).Handle(s, func(_ context.Context, from genserver.From, d time.Duration) (int, error) {
		if d > 0 {
			time.AfterFunc(d, func() { waitFor.Reply(from, 1) })
		}
		return 0, genserver.Later
	})
}

var waitFor = genserver.Method[time.Duration, int]{Server: "accounts", Name: "wait"}

func TestDeferredCallOfAStoppingChildDoesNotBlockItsKey(t *testing.T) {
	tests := []struct {
		name         string
		reply, queue time.Duration // the wait of the deferred call, and the work that is queued before it
		selfStop     bool
		hasNext      bool // a request waits for the next child
		want         error
	}{
		{name: "long poll", hasNext: true, want: transport.ErrStopped},
		{name: "long poll and the child's own Stop", selfStop: true, hasNext: true, want: transport.ErrStopped},
		{name: "long poll behind a queue", queue: 10 * time.Second, hasNext: true, want: transport.ErrStopped},
		{name: "timely reply", reply: 3 * time.Second, hasNext: true},
		{name: "timely reply behind a queue", reply: 3 * time.Second, queue: 7 * time.Second, hasNext: true},
		{name: "late reply that delays no request", reply: 30 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			everywhere(t, func(p *place) {
				b := &bank{save: 300 * time.Millisecond, configure: defers}
				p.start("accounts", func(ctx context.Context, s *genserver.Server) error {
					err := b.init(ctx, s)
					b.children.Route(waitFor, func(time.Duration) string { return "ada" })
					return err
				})
				p.castDeposit(deposit{Key: "ada", N: 1, Work: tt.queue})

				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				result := make(chan error, 1)
				go func() {
					_, err := waitFor.Call(ctx, p.here, p.there.ID(), tt.reply)
					result <- err
				}()
				settle()

				if tt.selfStop {
					p.wantSum(deposit{Key: "ada", Then: "stop"}, 1)
				} else {
					b.children.Stop("ada")
				}
				if tt.hasNext {
					p.castDeposit(deposit{Key: "ada", N: 1})
					elapse(tt.queue)
					p.wantSum(deposit{Key: "ada", N: 1}, 3)
				}
				want(p.t, <-result, tt.want)
				elapse(time.Second)
			})
		})
	}
}

// The Async function of a call that has been failed may still complete its write.
func TestNextChildLoadsTheLateWriteOfAnAsyncFunction(t *testing.T) {
	tests := []struct {
		name  string
		write time.Duration
		want  int
	}{
		{"just after its call has failed", 4500 * time.Millisecond, 7},
		{"seconds after that", 8 * time.Second, 7},
		{"a function that hangs does not block the key", 20 * time.Second, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			everywhere(t, func(p *place) {
				b := new(bank)
				b.configure = func(s *genserver.Server, key string) {
					waitFor.On(s.Name()).Handle(s, func(ctx context.Context, from genserver.From, d time.Duration) (int, error) {
						return genserver.Async(ctx, from, func(context.Context) (int, error) {
							elapse(d)
							b.store(key, 7)
							return 0, nil
						})
					})
				}
				p.start("accounts", func(ctx context.Context, s *genserver.Server) error {
					err := b.init(ctx, s)
					b.children.Route(waitFor, func(time.Duration) string { return "ada" })
					return err
				})

				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				go waitFor.Call(ctx, p.here, p.there.ID(), tt.write)
				settle()
				b.children.Stop("ada")

				sum, err := depositTo.Call(ctx, p.here, p.there.ID(), deposit{Key: "ada"})
				if sum != tt.want || err != nil {
					p.t.Errorf("the next child has %d and the error %v, want %d", sum, err, tt.want)
				}
				elapse(tt.write)
			})
		})
	}
}
