package service_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var (
	placeOrder = entity.Method[time.Duration, struct{}]{Kind: "web", Name: "order"} // sends runJob to the same key
	runJob     = entity.Method[time.Duration, struct{}]{Kind: "worker", Name: "run"}
)

// A shop is a service with web processes and workers, in which nothing fails.
type shop struct {
	*fleet
	rand   *rand.Rand
	link   string                // see TestHealthyServiceLogsNoWarning
	roles  map[string][]*replica // by kind, oldest first
	orders int
	runs   atomic.Int64 // of jobs
}

// Processes and clients start, stop and are replaced, alone and together, while jobs run. Each job must run
// once. With undialable instances the log rightly has warnings about the network, but no others.
func TestHealthyServiceLogsNoWarning(t *testing.T) {
	links := []string{"connected", "no network", "undialable"}
	for seed := range testenv.Size[uint64](6, 150, 900) {
		link := links[seed%uint64(len(links))]
		t.Run(fmt.Sprint(link, "/", seed), func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				s := &shop{fleet: f, rand: rand.New(rand.NewPCG(seed, 2)), link: link, roles: make(map[string][]*replica)}
				s.run()
				for line := range strings.Lines(f.warnings()) {
					aboutNetwork := strings.Contains(line, "cannot be dialed") || strings.Contains(line, "cannot connect to it") ||
						strings.Contains(line, "cannot be reached") || strings.Contains(line, "event=down")
					if link != "undialable" || !aboutNetwork {
						f.Error(line)
					}
				}
			})
		})
	}
}

func (s *shop) run() {
	if s.link == "no network" {
		s.network.Cut(transporttest.Any, transporttest.Any)
	}
	s.add("web", 1)
	s.add("worker", 1)
	for range 10 {
		s.order()
		s.pass([]time.Duration{0, 300 * time.Millisecond, 3 * time.Second, 12 * time.Second}[s.rand.IntN(4)])
		s.change([]string{"web", "worker"}[s.rand.IntN(2)])
	}
	s.pass(time.Minute)
	if got := s.runs.Load(); got != int64(s.orders) {
		s.Errorf("%d jobs have run %d times", s.orders, got)
	}
	s.stopAll(s.live)
}

// change takes one random step. The service always has a process of each kind afterward.
func (s *shop) change(kind string) {
	old := s.roles[kind]
	switch s.rand.IntN(5) {
	case 0:
		s.add(kind, min(2, 3-len(old)))
	case 1:
		s.roles[kind] = old[len(old)-1:]
		s.stopAll(old[:len(old)-1])
	case 2: // a rollout
		s.roles[kind] = nil
		s.add(kind, len(old))
		s.stopAll(old)
	case 3: // a restart
		s.roles[kind] = nil
		s.stopAll(old)
		if kind == "worker" {
			s.order()
		}
		s.pass(time.Duration(s.rand.IntN(15)) * time.Second)
		s.add(kind, len(old))
	case 4:
		if s.link == "connected" {
			client := s.startClient()
			s.orderThrough(client)
			s.must(client.Close())
		}
	}
}

// add starts n processes of a kind at once.
func (s *shop) add(kind string, n int) {
	s.fleet.change = func(c *service.Config) {
		c.Kinds = []service.Kind{service.Host(s.kind(kind))}
		c.NoNetwork = s.link == "no network"
		if s.link == "undialable" && len(s.live) > 0 && s.rand.IntN(2) == 0 {
			s.undialable.Store(strings.TrimSuffix(c.Node.Addr, ":7022"), true)
		}
	}
	s.roles[kind] = slices.Concat(s.roles[kind], s.start(n))
}

func (s *shop) stopAll(replicas []*replica) {
	var all sync.WaitGroup
	for _, r := range replicas {
		s.forget(r)
		all.Go(func() {
			if err := r.Close(); err != nil {
				s.Errorf("%s: %v", r.host, err)
			}
		})
	}
	all.Wait()
}

// order places an order through each web process.
func (s *shop) order() {
	for _, r := range s.roles["web"] {
		s.orderThrough(r)
	}
}

func (s *shop) orderThrough(r *replica) {
	s.orders++
	work := []time.Duration{0, time.Second, 8 * time.Second}[s.rand.IntN(3)]
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
	defer cancel()
	if _, err := placeOrder.Call(ctx, r.Node(), fmt.Sprint(s.orders), work); err != nil {
		s.Errorf("through %s: %v", r.host, err)
	}
}

func (s *shop) kind(name string) entity.Kind[int] {
	handler := entity.Handle(placeOrder, func(_ context.Context, tx *entity.Tx[int], work time.Duration) (struct{}, error) {
		runJob.Send(tx, tx.Key(), work)
		return struct{}{}, nil
	})
	if name == runJob.Kind {
		handler = entity.Handle(runJob, func(_ context.Context, tx *entity.Tx[int], work time.Duration) (struct{}, error) {
			s.runs.Add(1)
			s.pass(work)
			*tx.State++
			return struct{}{}, nil
		})
	}
	return entity.Kind[int]{Name: name, Store: s.db, Timeout: 20 * time.Second, Handlers: []entity.Handler[int]{handler}}
}
