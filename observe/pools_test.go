package observe_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// serveMail starts the server "mail", which panics on a negative number, and registers its pool.
func serveMail(t *testing.T, n *membership.Cluster) *genserver.Server {
	s, err := genserver.Start(n.Kernel(), "mail", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "send", func(_ context.Context, _ genserver.From, n int) (int, error) { return len(make([]byte, n)), nil })
		return nil
	})
	if err = errors.Join(err, n.Pool("mail").Register(t.Context())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

func sendMail(from *membership.Cluster, n int) error {
	call := membership.KeyCall{Key: fmt.Sprint(n), Server: "mail", Event: "send", Value: n}
	_, err := membership.CallPool[int](context.Background(), from.Pool("mail"), call)
	return errors.Join(err, from.Pool("mail").Cast(context.Background(), call))
}

func TestCollectorReportsAnEmptyPoolAndADeadServer(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		serveMail(t, n1)
		worker, sender := observe.NewCollector(n1), observe.NewCollector(n2)
		<-time.After(time.Second)
		lint(t, worker)
		scrape(t, worker).check(t, samples{"pool_members{pool=mail}": 1, "pool_owned_ratio{pool=mail}": 1, "server_crashes_total{server=mail}": 0})
		scrape(t, sender).check(t, samples{"pool_members{pool=mail}": 1, "pool_owned_ratio{pool=mail}": 0})

		_ = sendMail(n2, -1)
		synctest.Wait()
		scrape(t, worker).check(t, samples{"server_crashes_total{server=mail}": 1, "server_dead{server=mail}": 1})

		if err := (membership.Operator{Kernel: n1.Kernel(), Node: n1.ID(), AllowLastHost: true}).Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		scrape(t, worker).check(t, samples{"pool_drained{pool=mail}": 1, "server_crashes_total{server=mail}": 1})
		scrape(t, sender).check(t, samples{"pool_members{pool=mail}": 0, "pool_failing{pool=mail}": 0})
		_ = sendMail(n2, 1)
		scrape(t, sender).check(t, samples{"pool_members{pool=mail}": 0, "pool_failing{pool=mail}": 1})
	})
}

// A supervisor with a backoff keeps retrying, and its child keeps its name and its mailbox meanwhile.
func TestServerThatFailsToRestartIsDead(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		var outage atomic.Bool
		connect := func(_ context.Context, s *genserver.Server) error {
			if outage.Load() {
				return errors.New("the database is down")
			}
			genserver.Handle(s, "send", func(context.Context, genserver.From, int) (int, error) { panic("bad input") })
			return nil
		}
		top, err := genserver.Start(n1.Kernel(), "top", genserver.Supervise(genserver.Group{
			Children: []genserver.Child{{Name: "smtp", Init: connect}},
			Backoff:  transport.Backoff{Min: 10 * time.Millisecond, Max: time.Second},
		}))
		if err = errors.Join(err, n1.Pool("mail").Register(t.Context())); err != nil {
			t.Fatal(err)
		}
		defer top.Kill()

		send := func() {
			_, _ = membership.CallPool[int](t.Context(), n2.Pool("mail"), membership.KeyCall{Server: "smtp", Event: "send"})
		}
		wantAfter := func(d time.Duration, want string) {
			t.Helper()
			elapse(d)
			h := n1.PoolHealth()
			if got := fmt.Sprint(h.DeadServers, h.CrashedServers); got != want {
				t.Errorf("the dead and the crashed servers are %s, want %s", got, want)
			}
		}

		outage.Store(true)
		send()
		wantAfter(4*time.Second, "[] []")
		wantAfter(2*time.Second, "[] [smtp]")
		send()
		wantAfter(time.Second, "[smtp] []")
		scrape(t, observe.NewCollector(n1)).check(t, samples{"server_dead{server=smtp}": 1})

		outage.Store(false)
		wantAfter(2*time.Second, "[] []")
	})
}

func TestCollectorBoundsPoolLabels(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		c := observe.NewCollector(n1)
		var pools []*membership.Pool
		for i := range 150 {
			pools = append(pools, n1.Pool(fmt.Sprint(i)))
			if err := pools[i].Register(t.Context()); err != nil {
				t.Fatal(err)
			}
			if len(pools)%30 > 0 { // the metadata holds about so many
				continue
			}
			scrape(t, c)
			for _, p := range pools[len(pools)-30:] {
				_ = p.Drain(t.Context())
			}
		}
		if got := scrape(t, c).count("pool_members"); got != 101 {
			t.Errorf("got %d labels, want 100 and _OTHER", got)
		}
	})
}

// A rollout, a scale-down with Leave and the retirement of the pool must raise no metric that an alert watches.
func TestRoutineOperationsOnAPoolFireNoAlert(t *testing.T) {
	watched := append(alertingCounters(t), "pool_failing", "server_dead", "server_overloaded")
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.New(t, 3)
		servers := make(map[string]*genserver.Server)
		for _, n := range c.Nodes() {
			servers[n.ID()] = serveMail(t, n)
		}
		client := c.AddClient("client")
		c.WaitAgree()
		check := func(n *membership.Cluster) {
			for series, value := range scrape(t, observe.NewCollectorWithProbe(n, func(context.Context) error { return nil })) {
				if name, _, _ := strings.Cut(series, "{"); value > 0 && slices.Contains(watched, name) {
					t.Errorf("%s has %s = %v", n.ID(), series, value)
				}
			}
		}
		retire := func(id string) {
			if err := errors.Join(c.Node(id).Pool("mail").Drain(t.Context()), servers[id].Stop(t.Context())); err != nil {
				t.Error(err)
			}
			check(c.Node(id))
			check(client)
		}

		var load sync.WaitGroup
		ctx, endLoad := context.WithCancel(t.Context())
		load.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if err := sendMail(client, i); err != nil {
					t.Error(err)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
		for _, id := range []string{"n1", "n2", "n3"} {
			retire(id)
			c.Node(id).Close()
			servers[id] = serveMail(t, c.Restart(id))
			time.Sleep(3 * time.Second)
		}
		for _, id := range []string{"n2", "n3"} {
			retire(id)
			_, _ = c.Node(id).Leave(t.Context())
			c.Node(id).Close()
			time.Sleep(3 * time.Second)
		}
		endLoad()
		load.Wait()
		retire("n1")
	})
}

// The server has a bound of two functions, which take 100 ms each, and gets five times as many calls.
func TestCollectorReportsAnOverloadedServer(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		s, err := genserver.Start(n1.Kernel(), "slow", func(_ context.Context, s *genserver.Server) error {
			s.SetMaxAsync(2)
			genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, _ int) (int, error) {
				return genserver.Async(ctx, from, func(context.Context) (int, error) {
					<-time.After(100 * time.Millisecond)
					return 0, nil
				})
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Kill()

		var calls sync.WaitGroup
		for range 400 {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, _ = genserver.Call[int](ctx, n2.Kernel(), "slow@n1", "work", 0)
			})
			<-time.After(10 * time.Millisecond)
		}
		worker := observe.NewCollector(n1)
		scrape(t, worker).check(t, samples{"server_overloaded{server=slow}": 1, "server_async_functions{server=slow}": 2})

		calls.Wait()
		<-time.After(time.Second)
		stats := s.Stats()
		if stats.Shed == 0 || stats.TimedOut == 0 {
			t.Errorf("the statistics are %+v, want calls that were shed and that timed out", stats)
		}
		scrape(t, worker).check(t, samples{
			"server_shed_total{server=slow}": float64(stats.Shed), "server_timed_out_total{server=slow}": float64(stats.TimedOut),
			"server_lost_total{server=slow}": 0, "server_async_functions{server=slow}": 0,
		})
	})
}
