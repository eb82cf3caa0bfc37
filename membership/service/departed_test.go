package service_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var archive = genserver.Method[string, string]{Server: "archive", Name: "keep"}

// A site runs services whose seed is "a".
type site struct {
	t       *testing.T
	network *transporttest.Network
	cookie  string

	mu  sync.Mutex
	log strings.Builder
}

func newSite(t *testing.T) *site {
	s := &site{t: t, network: transporttest.New(1), cookie: transport.NewCookie()}
	t.Cleanup(func() { s.network.Close() })
	return s
}

func (s *site) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

// run starts a service with one server, in the pool of that name.
func (s *site) run(id, server string, init func(context.Context, *genserver.Server) error) (_ *membership.Cluster, stop func() error) {
	node, stop := s.start(id, server, init)
	s.must(node.Pool(server).Register(context.Background()))
	<-time.After(10 * time.Second)
	return node, stop
}

// start starts a service with one server, in no pool.
func (s *site) start(id, server string, init func(context.Context, *genserver.Server) error) (_ *membership.Cluster, stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	ready, result := make(chan *membership.Cluster, 1), make(chan error, 1)
	config := service.Config{
		Node: membership.Config{
			ID: id, Addr: id + ":7022", Join: []string{"a:7022"}, Cookie: s.cookie, Network: s.network.Host(id),
			Logger: slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn})),
		},
		HTTP:    "off",
		Servers: map[string]func(context.Context, *genserver.Server) error{server: init},
		OnReady: func(node *membership.Cluster) { ready <- node },
	}
	go func() { result <- service.Run(ctx, config) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-result
	})
	s.t.Cleanup(func() { _ = stop() })

	return <-ready, stop
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func serveArchive(_ context.Context, s *genserver.Server) error {
	archive.Handle(s, func(context.Context, genserver.From, string) (string, error) { return s.Node(), nil })
	return nil
}

// Between the departure and the stop, one member of the last ring is replaced, and the worker changes its metadata.
func TestDepartedNodeRoutesByItsLastRingWhenItStops(t *testing.T) {
	tests := []struct {
		name   string
		depart func(ctx context.Context, s *site, a, worker *membership.Cluster) error
		want   error
	}{
		{"leave", func(ctx context.Context, _ *site, _, worker *membership.Cluster) error {
			_, err := membership.Operator{Kernel: worker.Kernel(), Node: "worker"}.Leave(ctx)
			return err
		}, nil},
		{"remove", func(ctx context.Context, _ *site, a, _ *membership.Cluster) error {
			return membership.Operator{Kernel: a.Kernel(), Node: "a"}.Apply(ctx, membership.Changes{Remove: []string{"worker"}})
		}, nil},
		{"evict", func(ctx context.Context, s *site, a, worker *membership.Cluster) error {
			s.network.Cut("worker", "a")
			s.network.Cut("worker", "b")
			<-time.After(time.Minute)
			err := a.Evict(ctx, "worker")
			s.network.Heal("worker", "a")
			s.network.Heal("worker", "b")

			// It learns of its eviction, and must then be kept from rejoining.
			timeout := time.After(5 * time.Minute)
			for updated := worker.Updated(); err == nil && !worker.Evicted(); updated = worker.Updated() {
				select {
				case <-updated:
				case <-timeout:
					return errors.New("the worker was not evicted")
				}
			}
			s.network.Cut("worker", "a")
			s.network.Cut("worker", "b")
			return err
		}, membership.ErrOut},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				s := newSite(t)
				a, _ := s.run("a", archive.Server, serveArchive)
				b, stopB := s.run("b", archive.Server, serveArchive)
				var flushed error
				worker, stop := s.run("worker", "stats", func(ctx context.Context, server *genserver.Server) error {
					server.OnStop(func(error) { flushed = flushAll(service.NodeOf(ctx)) })
					return nil
				})

				s.must(tt.depart(t.Context(), s, a, worker))
				_, err := b.Leave(t.Context())
				s.must(err)
				s.must(stopB())
				s.run("c", archive.Server, serveArchive)
				<-time.After(time.Minute)
				if err := flushAll(worker); !errors.Is(err, membership.ErrOut) {
					t.Fatalf("before the stop, got %v, want ErrOut", err)
				}

				s.must(stop())
				if !errors.Is(flushed, tt.want) {
					t.Errorf("in OnStop, got %v, want %v", flushed, tt.want)
				}
				if _, listed := a.Member("worker"); listed {
					t.Error("the worker has returned to the ring")
				}
			})
		})
	}
}

// flushAll sends enough keys to reach every member of the pool.
func flushAll(node *membership.Cluster) error {
	if err := node.SetMeta(context.Background(), map[string]string{"flushing": "yes"}); err != nil {
		return err
	}
	for key := range strings.SplitSeq("abcdefghijklmnop", "") {
		if _, err := node.Pool(archive.Server).Call(context.Background(), archive, key, key); err != nil {
			return err
		}
	}
	return nil
}

func TestRunNamesTheServersWhoseOnStopItDoesNotRun(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s := newSite(t)
		withOnStop := func(_ context.Context, server *genserver.Server) error {
			server.OnStop(func(error) {})
			return nil
		}
		node, stop := s.run("a", "listed", withOnStop)
		for name, init := range map[string]func(context.Context, *genserver.Server) error{
			"$room/1": withOnStop,
			"$room/2": withOnStop,
			"archive": serveArchive,
			"top":     genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: "stats", Init: withOnStop}}}),
		} {
			server, err := genserver.Start(node.Kernel(), name, init)
			s.must(err)
			defer server.Kill()
		}
		s.must(stop())

		s.mu.Lock()
		defer s.mu.Unlock()
		var named []string
		for line := range strings.Lines(s.log.String()) {
			if strings.Contains(line, "without running the OnStop functions") {
				_, server, _ := strings.Cut(line, "server=")
				named = append(named, strings.TrimSpace(server))
			}
		}
		if got := strings.Join(named, " "); got != "$room stats" {
			t.Errorf("the warnings name %q, want $room and stats", got)
		}
	})
}
