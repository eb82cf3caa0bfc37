package scenario_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// pooled runs a test on n members of the pool of workers, and the client "web".
func pooled(t *testing.T, n int, adjust func(*membership.Config), test func(*world, *audience)) {
	a := newAudience(t)
	config := clustertest.Config{Node: func(c *membership.Config) {
		adjust(c)
		a.configure(c)
	}}
	bubble(t, config, n, func(w *world) {
		w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond})
		a.observe(w.AddClient("web"))
		w.WaitAgree()
		test(w, a)
	}, a.serve, a.startWorker)
}

// restartDrained restarts a member of the pool as the manual says.
func (w *world) restartDrained(o *observer) {
	w.ok("drain", o.Pool(worker).Drain(w.Context()))
	if stats, _ := genserver.StatsOf(o.Kernel(), worker); stats.Refused > 0 || stats.Handled == 0 {
		o.errorf("its worker has the statistics %+v, want work and no refusal", stats)
	}
	w.ok("stop", o.worker.Stop(w.Context()))
	w.ok("close", o.Close())
	w.Restart(o.ID())
	elapse(time.Second)
}

func TestPoolRejectsInvalidUse(t *testing.T) {
	pooled(t, 2, noDisk, func(w *world, a *audience) {
		n1, call := w.Node("n1"), membership.KeyCall{Server: worker, Event: "id"}
		for _, name := range []string{"", "a\nb", "\xff", strings.Repeat("x", 256)} {
			p := n1.Pool(name)
			_, callErr := membership.CallPool[string](w.Context(), p, call)
			for _, err := range []error{p.Register(w.Context()), p.Drain(w.Context()), p.Cast(w.Context(), call), callErr} {
				if !errors.Is(err, transport.ErrName) || !errors.Is(err, membership.ErrConfig) {
					w.Errorf("pool %.10q: got %v, want ErrName and ErrConfig", name, err)
				}
			}
		}
		if err := w.Node("web").Pool(worker).Register(w.Context()); !errors.Is(err, membership.ErrClient) {
			w.Errorf("Register on a client = %v, want ErrClient", err)
		}

		for _, letter := range []string{"a", "b", "c"} {
			w.ok("register", n1.Pool(strings.Repeat(letter, 255)).Register(w.Context()))
		}
		excess := n1.Pool(strings.Repeat("d", 255))
		if err := excess.Register(w.Context()); !errors.Is(err, membership.ErrConfig) || excess.Ring().Len() > 0 {
			w.Errorf("Register with full metadata = %v, want ErrConfig and no effect", err)
		}

		w.ok("close", n1.Close())
		if err := n1.Pool(worker).Register(w.Context()); !errors.Is(err, transport.ErrClosed) {
			w.Errorf("Register after Close = %v, want ErrClosed", err)
		}
	})
}

func TestEmptyPoolWaitsAndWarnsOnce(t *testing.T) {
	pooled(t, 1, noDisk, func(w *world, a *audience) {
		web, pool := a.latest["web"], w.Node("n1").Pool(worker)
		w.ok("drain", pool.Drain(w.Context()))
		for range 3 {
			_, err := web.callPool("key", time.Second)
			if !errors.Is(err, transport.ErrNoServer) || !errors.Is(err, context.DeadlineExceeded) || !transport.NotDelivered(err) {
				w.Errorf("got %v, want an undelivered timeout that wraps ErrNoServer", err)
			}
		}
		elapse(time.Second) // the log has a queue
		if n := web.warnings.count("pool=worker"); n != 1 {
			w.Errorf("got %d warnings, want 1", n)
		}

		time.AfterFunc(time.Second/2, func() { _ = pool.Register(w.Context()) })
		_, err := web.callPool("key", time.Second)
		w.ok("call before the registration", err)
	})
}

func TestPoolRingChangesOnlyWithItsMembers(t *testing.T) {
	pooled(t, 3, noDisk, func(w *world, a *audience) {
		pool := w.Node("n1").Pool(worker)
		before := pool.Ring()
		w.ok("set metadata", w.Node("n2").SetMeta(w.Context(), map[string]string{"k": "v"}))
		for i := range 100 {
			w.Node("n1").Pool(fmt.Sprint("unused", i))
		}
		w.WaitAgree()
		if w.Node("n1").Pool(worker).Ring() != before {
			w.Error("the snapshot was replaced")
		}

		settings := w.Node("n1").Settings()
		settings.Layout.Points = 7
		w.ok("configure", w.Node("n1").Configure(w.Context(), settings))
		if !pool.Ring().Equal(w.Node("n1").Ring()) {
			w.Error("the pool does not follow the cluster's layout")
		}

		w.ok("drain", w.Node("n2").Pool(worker).Drain(w.Context()))
		w.WaitAgree()
		left := func(e membership.Event) bool { return e.Node == "n2" && e.Change == "left pool worker" }
		if pool.Ring().Has("n2") || !slices.ContainsFunc(events(w.Node("n1"), membership.Changed), left) {
			w.Error("the ring or the events do not show the drain")
		}
	})
}

func TestPoolFailsOverOnlyWithCopies(t *testing.T) {
	pooled(t, 3, noDisk, func(w *world, a *audience) {
		pool := w.Node("web").Pool(worker)
		owners := pool.Ring().AppendZoneOwners(nil, "key", 3)
		a.latest[owners[0]].worker.Kill()
		a.latest[owners[1]].worker.Kill()
		for copies, want := range []string{"", "", "", owners[2], owners[2]} {
			call := membership.KeyCall{Key: "key", Server: worker, Event: "id", Value: struct{}{}, Copies: copies}
			if got, err := membership.CallPool[string](w.Context(), pool, call); got != want || want == "" && !errors.Is(err, transport.ErrNoServer) {
				w.Errorf("with %d copies, CallPool = %q, %v, want %q", copies, got, err, want)
			}
		}
	})
}

func TestPoolRolloutThroughARelayOverTLS(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"n1", "n2", "n3"}, NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	certificate, _ := x509.ParseCertificate(der)
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(certificate)

	pooled(t, 3, func(c *membership.Config) { c.TLS = config }, func(w *world, a *audience) {
		w.Network().Cut("n1", "n2")
		elapse(10 * time.Second)
		l := startLoad(a.latest["n1"])
		defer l.finish()
		l.pause.Store(int64(50 * time.Millisecond))
		elapse(time.Second)
		if p, _ := w.Node("n1").Kernel().Peer("n2"); p.Via != "n3" {
			w.Errorf("the link is not relayed: %+v", p)
		}

		w.restartDrained(a.latest["n2"])
		elapse(5 * time.Second)
		w.restartDrained(a.latest["n3"]) // the relay
		w.Network().Heal("n1", "n2")
		elapse(15 * time.Second)
	})
}

// A permit remembers 256 names, and must flush them before it forgets them.
func TestDrainWaitsForCastsToManyServers(t *testing.T) {
	pooled(t, 1, noDisk, func(w *world, a *audience) {
		var handled atomic.Int32
		var servers []*genserver.Server
		for i := range 300 {
			name := fmt.Sprint("s", i)
			s, err := genserver.Start(w.Node("n1").Kernel(), name, func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, n int32) (int32, error) { return handled.Add(n), nil })
				return nil
			})
			w.ok("start", err)
			servers = append(servers, s)
			w.ok("cast", w.Node("web").Pool(worker).Cast(w.Context(), membership.KeyCall{Server: name, Event: "add", Value: 1}))
		}

		w.ok("drain", w.Node("n1").Pool(worker).Drain(w.Context()))
		for _, s := range servers {
			w.ok("stop", s.Stop(w.Context()))
		}
		if got := handled.Load(); got != 300 {
			w.Errorf("%d of 300 casts were handled", got)
		}
	})
}

func TestPermitOutlivesAShortDeadline(t *testing.T) {
	pooled(t, 3, noDisk, func(w *world, a *audience) {
		const delay = 30 * time.Millisecond
		w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: delay, DelayMax: delay})
		web := a.latest["web"]
		_, _ = web.callPool("key", 3*delay) // too short for a permit and the call
		elapse(time.Second)
		if got, err := web.callPool("key", 3*delay); got != web.Owner("key") {
			w.Errorf("the second call = %q, %v, want the owner", got, err)
		}
	})
}

func TestDrainReroutesACastBehindAnotherServer(t *testing.T) {
	pooled(t, 2, noDisk, func(w *world, a *audience) {
		web, n1, n2 := a.latest["web"], a.latest["n1"], a.latest["n2"]
		w.ok("drain", n2.Pool(worker).Drain(w.Context()))
		s := &schedule{world: w, audience: a}
		defer s.endHangs()
		s.flood(web, n1)

		accepted := make(chan error, 1)
		go func() {
			large := membership.KeyCall{Server: worker, Event: "id", Value: map[string][]byte{"pad": make([]byte, 60<<10)}}
			accepted <- web.Pool(worker).Cast(w.Context(), large)
		}()
		elapse(time.Second)
		if len(accepted) > 0 {
			w.Fatal("the cast is not blocked")
		}

		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		w.ok("register", n2.Pool(worker).Register(ctx))
		w.ok("drain", n1.Pool(worker).Drain(ctx))
		w.ok("cast", <-accepted)
		elapse(time.Second)
		if got := [2]uint64{n1.worker.Stats().Handled, n2.worker.Stats().Handled}; got != [2]uint64{0, 1} {
			w.Errorf("the two workers have handled %v casts, want one on the second", got)
		}
	})
}

func TestDrainNamesASilentSender(t *testing.T) {
	pooled(t, 1, noDisk, func(w *world, a *audience) {
		web, pool := a.latest["web"], w.Node("n1").Pool(worker)
		w.ok("cast", web.castToPool(0, time.Second))
		w.Partition("web")
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if err := pool.Drain(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), web.ID()) {
			w.Errorf("Drain = %v, want a timeout that names the client", err)
		}
		w.ok("drain until the link ends", pool.Drain(w.Context()))
	})
}

// The sender was only cut off, and still has its permit when it returns.
func TestDrainSkipsASenderOnlyWhileItIsDown(t *testing.T) {
	pooled(t, 3, noDisk, func(w *world, a *audience) {
		sender, pool := a.latest["n2"], w.Node("n1").Pool(worker)
		slow := membership.KeyCall{Key: keyOf(pool, "n1"), Server: worker, Event: "forward", Value: 100 * time.Millisecond}
		w.ok("cast", sender.Pool(worker).Cast(w.Context(), slow))
		elapse(30 * time.Second)
		w.Network().Freeze("n2")
		elapse(10 * time.Second)

		ctx, cancel := context.WithTimeout(w.Context(), time.Millisecond)
		defer cancel()
		w.ok("drain", pool.Drain(ctx))
		w.ok("register", pool.Register(w.Context()))
		w.Network().Thaw("n2")
		w.WaitAgree()

		const casts = 20 // more than the mailbox holds
		for range casts {
			w.ok("cast", sender.Pool(worker).Cast(w.Context(), slow))
		}
		server := a.latest["n1"].worker
		w.ok("drain", pool.Drain(w.Context()))
		w.ok("stop", server.Stop(w.Context()))
		if got := server.Stats().Handled; got != 1+casts {
			w.Errorf("%d of %d casts were handled", got, 1+casts)
		}
	})
}

// The time for which a cast without a deadline waits for a member does not include backpressure.
func TestBlockedCastIsRoutedAgainAfterTheCallTimeout(t *testing.T) {
	pooled(t, 2, noDisk, func(w *world, a *audience) {
		web, n1 := a.latest["web"], a.latest["n1"]
		s := &schedule{world: w, audience: a}
		defer s.endHangs()
		s.flood(web, n1)

		time.AfterFunc(10*time.Second, func() { _ = n1.Pool(worker).Drain(w.Context()) })
		large := membership.KeyCall{Key: keyOf(web.Pool(worker), "n1"), Server: worker, Event: "id", Value: map[string][]byte{"pad": make([]byte, 60<<10)}}
		began := time.Now()
		if err := web.Pool(worker).Cast(w.Context(), large); err != nil || time.Since(began) < 10*time.Second {
			w.Errorf("Cast = %v after %v, want nil after the drain", err, time.Since(began))
		}
	})
}

// The link to a paused member stays open, and its queue fills up.
func TestBlockedCastIsRoutedAgainOnceItsMemberIsDown(t *testing.T) {
	pooled(t, 3, noDisk, func(w *world, _ *audience) {
		pool := w.Node("n2").Pool(worker)
		large := membership.KeyCall{Key: keyOf(pool, "n1"), Server: worker, Event: "id", Value: map[string][]byte{"pad": make([]byte, 60<<10)}}
		w.ok("cast", pool.Cast(w.Context(), large))
		w.Network().Freeze("n1")
		defer w.Network().Thaw("n1")

		ctx, cancel := context.WithTimeout(w.Context(), 10*time.Second)
		defer cancel()
		for range 400 { // more than the window and the queue hold
			w.ok("cast", pool.Cast(ctx, large))
		}
	})
}

// Package permit and package transport must spell the same key.
func TestCastThatIsSentAgainIsNotCountedAsDropped(t *testing.T) {
	pooled(t, 1, noDisk, func(w *world, a *audience) {
		web := a.latest["web"]
		w.ok("cast", web.castToPool(0, time.Second))
		go web.Kernel().Drop("n1", false)
		synctest.Wait() // the link takes no more requests, but has not ended
		w.ok("cast", web.castToPool(0, time.Second))

		elapse(time.Second)
		if dropped := web.Kernel().Stats().Dropped; len(dropped) > 0 || web.reportedFor(worker) > 0 || web.missingInPool() > 0 {
			w.Errorf("%d casts are missing; dropped: %v", web.missingInPool(), dropped)
		}
	})
}

func TestRemovedMemberServesItsPoolOnceItIsBack(t *testing.T) {
	pooled(t, 2, noDisk, func(w *world, a *audience) {
		ctx, cancel := context.WithTimeout(w.Context(), time.Hour)
		defer cancel()
		w.ok("drain", w.Node("n1").Pool(worker).Drain(ctx))
		w.ok("remove", membership.Operator{Kernel: w.Node("n1").Kernel(), Node: "n1"}.Apply(ctx, membership.Changes{Remove: []string{"n2"}}))
		w.WaitAgree()
		w.meet("n2", "n1")
		_, err := a.latest["n1"].callPool("key", time.Second)
		w.ok("call", err)
	})
}

func TestLocalCallsByKeyDoNotAllocate(t *testing.T) {
	testenv.SkipUnderRace(t, "the detector allocates")
	node, err := membership.Start(t.Context(), membership.Config{ID: "n1", Addr: "127.0.0.1:0", Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	server, err := genserver.Start(node.Kernel(), worker, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, n int) (int, error) { return n, nil })
		return node.Pool(worker).Register(t.Context())
	})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Kill()

	call := membership.KeyCall{Key: "key", Server: worker, Event: "echo", Value: 1}
	allocs := testing.AllocsPerRun(1000, func() {
		a, _ := membership.CallKey[int](context.Background(), node, call)
		b, _ := membership.CallPool[int](context.Background(), node.Pool(worker), call)
		if a+b != 2 {
			t.Fatal("a call has failed")
		}
	})
	if allocs > 0 {
		t.Errorf("the two calls make %v allocations", allocs)
	}
}

func TestShortLivedSendersLeaveNoMemory(t *testing.T) {
	senders := testenv.Size(100, 1000, 10_000)
	var config membership.Config
	a := newAudience(t)
	configure := func(c *membership.Config) {
		a.configure(c)
		c.OnEvent = nil // the observer would remember every client
		config = membership.Config{Client: true, Cookie: c.Cookie, Join: []string{c.Addr}}
	}
	bubble(t, clustertest.Config{Node: configure}, 1, func(w *world) {
		config.Network = w.Network().Host("job")
		heapAfter := func(n int) int64 {
			for range n {
				job, err := membership.Start(context.Background(), config)
				w.ok("start", err)
				w.ok("wait", job.WaitConverged(w.Context()))
				_, err = (&observer{Cluster: job}).callPool("key", time.Second)
				w.ok("call", errors.Join(err, job.Close()))
			}
			elapse(5 * time.Minute)
			runtime.GC()
			runtime.GC() // empties the buffer pools
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc)
		}

		before := heapAfter(senders / 5)
		if growth := heapAfter(senders) - before; growth > 1<<20 { // a retained link has several kB
			w.Errorf("%d senders have added %d bytes to the heap", senders, growth)
		}
	}, a.serve, a.startWorker)
}
