package service_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func add(kind string) entity.Method[int, int] {
	return entity.Method[int, int]{Kind: kind, Name: "add"}
}

func counter(kind string) service.Kind {
	return service.Host(entity.Kind[int]{Name: kind, Handlers: []entity.Handler[int]{
		entity.Handle(add(kind), func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}})
}

// A world runs services on an in-memory network, in a bubble.
type world struct {
	*testing.T
	network *transporttest.Network
	client  *transporttest.Host
	pass    func(time.Duration) // sleeps on the fake clock
}

func inWorld(t *testing.T, test func(w *world)) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		t.Cleanup(func() { network.Close() })
		test(&world{t, network, network.Host("client"), func(d time.Duration) { time.Sleep(d) }})
	})
}

// An instance is one call of Run.
type instance struct {
	node   *membership.Cluster
	signal context.CancelFunc
	done   chan struct{}
	err    error
}

func (i *instance) wait() error { <-i.done; return i.err }

// start runs a service that joins node a. The request /KIND/KEY increments a counter, after the
// pause in its query.
func (w *world) start(id string, change ...func(*service.Config)) *instance {
	host := w.network.Host(id)
	listener, err := host.Listen(id + ":80")
	if err != nil {
		w.Fatal(err)
	}
	i := &instance{done: make(chan struct{})}
	c := service.Config{
		Node:  membership.Config{ID: id, Addr: id + ":7022", Insecure: true, Network: host, Join: []string{"a:7022"}},
		Kinds: []service.Kind{counter("x"), counter("y")}, Listener: listener,
		Handler: func(node *membership.Cluster) http.Handler {
			i.node = node
			return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				pause, _ := time.ParseDuration(r.URL.RawQuery)
				w.pass(pause)
				kind, key, _ := strings.Cut(r.URL.Path[1:], "/")
				n, err := add(kind).Call(r.Context(), node, key, 1)
				fmt.Fprint(rw, n, " ", err)
			})
		},
	}
	for _, f := range change {
		f(&c)
	}
	var ctx context.Context
	ctx, i.signal = context.WithCancel(w.Context())
	go func() { defer close(i.done); i.err = service.Run(ctx, c) }()
	w.Cleanup(func() { <-i.done })
	synctest.Wait()
	return i
}

// get returns the status code and the body, and "close" if the server ends the connection.
func (w *world) get(url string, token ...string) string {
	pool := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return w.client.Dial(ctx, addr) }}
	defer pool.CloseIdleConnections()
	req, _ := http.NewRequest("GET", "http://"+url, nil)
	for _, token := range token {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := pool.RoundTrip(req)
	if err != nil {
		return "failed: " + err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if resp.Close {
		body = append(body, " close"...)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}

func (w *world) expect(url, want string, token ...string) {
	w.Helper()
	if got := w.get(url, token...); !strings.HasPrefix(got, want) {
		w.Errorf("GET %s = %q, want %q", url, got, want)
	}
}

// count increments 20 keys of both kinds through a node, and expects them to reach n.
func (w *world) count(id string, n int) {
	w.Helper()
	for key := range 20 {
		w.expect(fmt.Sprint(id, "/x/", key), fmt.Sprint("200 ", n, " <nil>"))
		w.expect(fmt.Sprint(id, "/y/", key), fmt.Sprint("200 ", n, " <nil>"))
	}
}

func TestShutdownLosesNoRequestAndNoState(t *testing.T) {
	for _, leave := range []bool{false, true} {
		inWorld(t, func(w *world) {
			a, b := w.start("a"), w.start("b", func(c *service.Config) { c.Leave = leave })
			w.pass(10 * time.Second)
			w.expect("b/cluster/readyz", "200 ready")
			w.count("b", 1)

			b.signal()
			w.pass(4 * time.Second)
			w.expect("b/cluster/readyz", "503 not ready")
			w.expect("b/x/late", "200 1 <nil> close")
			silent, err := w.client.Dial(w.Context(), "b:80")
			if err != nil {
				w.Fatal(err)
			}
			defer silent.Close()
			go io.WriteString(silent, "POST /x/silent HTTP/1.1\r\nHost: b\r\nContent-Length: 1\r\n\r\n") // uses up StopTimeout
			w.expect("b/x/late?3s", "200 2 <nil>")                                                       // in flight when the listener closes
			w.expect("b/cluster/healthz", "failed")

			if err := b.wait(); err != nil {
				w.Errorf("Run = %v", err)
			}
			w.count("a", 2)
			if _, listed := a.node.Member("b"); listed == leave {
				w.Errorf("with Leave = %t, b is a member: %t", leave, listed)
			}
		})
	}
}

func TestKindsDrainConcurrently(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start("a", func(c *service.Config) { c.Kinds = c.Kinds[1:] })
		b := w.start("b")
		w.pass(10 * time.Second)
		w.count("b", 1)
		b.signal()
		// No host can take the first kind, which must not keep the second from moving.
		if err := b.wait(); !errors.Is(err, entity.ErrNoHost) || !strings.Contains(err.Error(), `"x": 20 states`) || strings.Contains(err.Error(), `"y"`) {
			w.Errorf("Run = %v, want the loss of the 20 states of x only", err)
		}
		for key := range 20 {
			w.expect(fmt.Sprint("a/y/", key), "200 2 <nil>")
		}
	})
}

// A lookup can return a cached answer for 30 s, and the next one can follow 15 s later.
func TestOnlyInstanceWaitsForItsReplacement(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.start("a", func(c *service.Config) { c.Leave = true })
		w.pass(10 * time.Second)
		w.count("a", 1)
		a.signal()
		w.pass(45 * time.Second)
		w.start("b")
		if err := a.wait(); err != nil {
			w.Errorf("Run = %v", err)
		}
		w.count("b", 2)
	})
}

// A node is out of the ring from the notice of its eviction until it has rejoined, as it is while it changes sides
// in a fork. It may have the only copies of its states.
func TestEvictedInstanceWaitsToRejoin(t *testing.T) {
	for _, readmit := range []bool{true, false} {
		inWorld(t, func(w *world) {
			evicting := func(c *service.Config) {
				c.Node.Eviction = membership.Eviction{After: 30 * time.Second, Readmit: readmit}
				c.ShutdownDelay = -1
				c.Leave = true
			}
			a := w.start("a", evicting)
			w.start("b", evicting)
			c := w.start("c", evicting)
			w.pass(10 * time.Second)
			w.count("a", 1)

			// The latency lets the second cut fall between the notice and the meeting.
			w.network.Change(transporttest.Any, transporttest.Any, func(f *transporttest.Faults) {
				f.DelayMin, f.DelayMax = 20*time.Millisecond, 20*time.Millisecond
			})
			changeLinks := func(change func(a, b string)) {
				change("c", "a")
				change("c", "b")
			}
			changeLinks(w.network.Cut)
			w.pass(time.Minute)
			changeLinks(w.network.Heal)
			for healed := time.Now(); !c.node.Evicted(); w.pass(10 * time.Millisecond) {
				if time.Since(healed) > 2*time.Minute {
					w.Fatal("c was not evicted")
				}
			}
			changeLinks(w.network.Cut)
			c.signal()
			w.pass(3 * time.Second)
			changeLinks(w.network.Heal)
			if !readmit { // a meeting brings it back, as in a fork that an operator repairs
				if err := c.node.Meet(w.Context(), a.node.Addr()); err != nil {
					w.Fatalf("Meet = %v", err)
				}
			}
			if err := c.wait(); err != nil {
				w.Fatalf("Run = %v", err)
			}
			w.count("a", 2)
		})
	}
}

func TestInstanceWithoutSeedsReportsItsLossAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.start("a", func(c *service.Config) { c.Node.Join, c.ShutdownDelay = nil, -1 })
		w.count("a", 1)
		start := time.Now()
		a.signal()
		if err := a.wait(); !errors.Is(err, entity.ErrNoHost) || time.Since(start) > 2*time.Second {
			w.Errorf("Run = %v after %v, want ErrNoHost at once", err, time.Since(start))
		}
	})
}

func TestNotReadyUntilTheKindsHaveStarted(t *testing.T) {
	inWorld(t, func(w *world) {
		slow := func(c *service.Config) {
			c.Kinds[0] = func(ctx context.Context, node *membership.Cluster) (*entity.Host, error) {
				w.pass(time.Minute)
				return counter("x")(ctx, node)
			}
			c.Token = "token-of-the-test"
			c.Metrics = func(_ *membership.Cluster, ready func(context.Context) error) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, ready(r.Context()) == nil) })
			}
		}
		w.start("a", slow)
		w.pass(50 * time.Second)
		w.expect("a/cluster/healthz", "200")
		w.expect("a/cluster/readyz", "503 not ready")
		w.expect("a/cluster/metrics", "200 false", "token-of-the-test")
		w.pass(20 * time.Second)
		w.expect("a/cluster/readyz", "200 ready")
		w.expect("a/cluster/metrics", "200 true", "token-of-the-test")
		w.expect("a/cluster/metrics", "401")
	})
}

func TestSignalDuringStartIsNoError(t *testing.T) {
	inWorld(t, func(w *world) {
		b := w.start("b") // its seed does not exist
		w.pass(time.Minute)
		w.expect("b/cluster/api/v1/state", "401") // no token, and not on loopback
		start := time.Now()
		b.signal()
		if err := b.wait(); err != nil || time.Since(start) > 2*time.Second {
			w.Errorf("Run = %v after %v, want nil at once", err, time.Since(start))
		}
	})
}

func TestFailedPartShutsTheRestDown(t *testing.T) {
	broken := errors.New("broken")
	for name, tt := range map[string]struct {
		change func(*service.Config)
		want   error
	}{
		"a kind does not start": {func(c *service.Config) {
			c.Kinds = append(c.Kinds, func(context.Context, *membership.Cluster) (*entity.Host, error) {
				<-time.After(20 * time.Second) // the other kinds have received states by then
				return nil, broken
			})
		}, broken},
		"a server crashes": {func(c *service.Config) {
			c.Servers = map[string]func(context.Context, *genserver.Server) error{"s": func(_ context.Context, s *genserver.Server) error {
				time.AfterFunc(20*time.Second, s.Kill)
				return nil
			}}
		}, transport.ErrStopped},
		"the listener closes": {func(c *service.Config) { time.AfterFunc(20*time.Second, func() { c.Listener.Close() }) }, net.ErrClosed},
		"a short token":       {func(c *service.Config) { c.Token = "short" }, membership.ErrConfig},
		"a client with kinds": {func(c *service.Config) { c.Node.Client = true }, membership.ErrConfig},
		"a relative prefix":   {func(c *service.Config) { c.Prefix = "ops" }, membership.ErrConfig},
		"no path for Handler": {func(c *service.Config) { c.Prefix = "/" }, membership.ErrConfig},
		"a nil kind":          {func(c *service.Config) { c.Kinds[0] = nil }, membership.ErrConfig},
		"a negative timeout":  {func(c *service.Config) { c.DrainTimeout = -1 }, membership.ErrConfig},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.start("a")
				w.pass(10 * time.Second)
				w.count("a", 1)
				if err := w.start("b", tt.change).wait(); !errors.Is(err, tt.want) {
					w.Errorf("Run = %v, want %v", err, tt.want)
				}
				w.expect("b/cluster/healthz", "failed")
				w.count("a", 2)
			})
		})
	}
}

func TestServersHandleTheirQueueBeforeTheNodeCloses(t *testing.T) {
	inWorld(t, func(w *world) {
		handled := 0
		a := w.start("a", func(c *service.Config) {
			c.ShutdownDelay = -1
			c.Servers = map[string]func(context.Context, *genserver.Server) error{"s": func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "work", func(context.Context, genserver.From, int) (int, error) {
					w.pass(time.Second)
					handled++
					return 0, nil
				})
				return nil
			}}
		})
		for range 8 {
			if err := genserver.Cast(w.Context(), a.node.Kernel(), "s", "work", 1); err != nil {
				w.Fatal(err)
			}
		}
		a.signal()
		if err := a.wait(); err != nil || handled != 8 {
			w.Errorf("Run = %v after %d of 8 casts", err, handled)
		}
	})
}

func TestClientServesWithoutJoiningTheRing(t *testing.T) {
	inWorld(t, func(w *world) {
		front := w.start("front", func(c *service.Config) { c.Node.Client, c.Kinds, c.Leave = true, nil, true })
		w.pass(10 * time.Second)
		w.expect("front/cluster/readyz", "503 not ready")
		a := w.start("a")
		w.pass(30 * time.Second)
		w.expect("front/cluster/readyz", "200 ready")
		w.count("front", 1)
		if _, listed := a.node.Member(front.node.ID()); listed {
			w.Error("the client is a member")
		}
		front.signal()
		if err := front.wait(); err != nil {
			w.Errorf("Run = %v", err)
		}
		w.count("a", 2)
	})
}

func TestConfigPrintsNoSecret(t *testing.T) {
	c := service.Config{Node: membership.Config{ID: "ada", Cookie: "secret"}, Token: "secret"}
	if text := fmt.Sprintf("%v %+v %#v", c, &c, c); strings.Contains(text, "secret") || !strings.Contains(text, "ada") {
		t.Errorf("got %s", text)
	}
}

func TestSlowDrainIsLogged(t *testing.T) {
	inWorld(t, func(w *world) {
		var log strings.Builder // the handler serializes the writes
		a := w.start("a", func(c *service.Config) { c.Node.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		w.pass(10 * time.Second)
		w.count("a", 1)
		a.signal()
		if err := a.wait(); !errors.Is(err, entity.ErrNoHost) {
			w.Errorf("Run = %v, want ErrNoHost", err)
		}
		synctest.Wait()
		if want := `msg="still draining" kind=x states=20 messages=0 other_hosts=0 remaining=55s`; !strings.Contains(log.String(), want) {
			w.Errorf("the log lacks %s:\n%s", want, &log)
		}
	})
}

// The host in memory mode has no state to lose. It stays only because the job may read it.
func TestStopDuringALongJobSucceedsBesideAKindInMemory(t *testing.T) {
	inWorld(t, func(w *world) {
		work := entity.Handle(add("job"), func(context.Context, *entity.Tx[int], int) (int, error) {
			w.pass(90 * time.Second)
			return 0, nil
		})
		db := storetest.NewMemory()
		jobs := entity.Kind[int]{Name: "job", Store: db, Timeout: 5 * time.Minute, Handlers: []entity.Handler[int]{work}}
		var log strings.Builder // the handler serializes the writes
		a := w.start("a", func(c *service.Config) {
			c.Kinds = append(c.Kinds, service.Host(jobs))
			c.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
		})
		w.pass(10 * time.Second)
		if err := add("job").Enqueue(w.Context(), db, "k", 1); err != nil {
			w.Fatal(err)
		}

		a.signal()
		if err := a.wait(); err != nil {
			w.Errorf("Run = %v", err)
		}
		synctest.Wait()
		if text := log.String(); strings.Contains(text, `WARN msg="still draining"`) || !strings.Contains(text, "still draining") {
			w.Errorf("got this log, want a slow drain without a warning:\n%s", text)
		}
	})
}

func TestHungServerDoesNotPreventTheExit(t *testing.T) {
	inWorld(t, func(w *world) {
		release := make(chan struct{})
		defer close(release)
		a := w.start("a", func(c *service.Config) {
			c.Servers = map[string]func(context.Context, *genserver.Server) error{"s": func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "hang", func(context.Context, genserver.From, int) (int, error) { <-release; return 0, nil })
				return nil
			}}
		})
		if err := genserver.Cast(w.Context(), a.node.Kernel(), "s", "hang", 1); err != nil {
			w.Fatal(err)
		}
		a.signal()
		select {
		case <-a.done:
			if a.err == nil {
				w.Error("Run does not report the server that did not stop")
			}
		case <-time.After(90 * time.Second):
			w.Error("Run has not returned")
		}
	})
}

// Probes must fail while the node still runs, and an operator wants the metrics during a drain.
func TestServiceWithoutHandlerServesHTTPUntilTheEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		var page string
		a := w.start("a", func(c *service.Config) {
			c.Handler, c.Prefix, c.ShutdownDelay = nil, "/", -1
			c.OnListen = func(_ *membership.Cluster, url string) { page = url }
			c.OnReady = func(node *membership.Cluster) {
				go add("x").Call(w.Context(), node, "k", 1) // a state that no other host can take
			}
		})
		w.pass(10 * time.Second)
		w.expect("a/readyz", "200 ready")
		a.signal()
		w.pass(30 * time.Second)
		w.expect("a/readyz", "503 not ready: the node is shutting down")
		w.expect("a/healthz", "200")
		if err := a.wait(); !errors.Is(err, entity.ErrNoHost) || page != "http://a:80/ui" {
			w.Errorf("Run = %v with the page %q, want ErrNoHost and http://a:80/ui", err, page)
		}
		w.expect("a/healthz", "failed")
	})
}

func TestStartLogsThePageWithoutItsToken(t *testing.T) {
	for token, want := range map[string]string{"token-of-the-test": "is at http://a:80/cluster/ui?token=TOKEN", "": "no HTTP token"} {
		inWorld(t, func(w *world) {
			var log strings.Builder
			a := w.start("a", func(c *service.Config) { c.Token, c.Node.Logger = token, slog.New(slog.NewTextHandler(&log, nil)) })
			a.signal()
			_ = a.wait()
			synctest.Wait()
			if !strings.Contains(log.String(), want) || strings.Contains(log.String(), "of-the-test") {
				w.Errorf("the log lacks %s, or has the token:\n%s", want, &log)
			}
		})
	}
}

func TestFromEnvWarnsOfUnknownVariables(t *testing.T) {
	stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	defer func(old *os.File) { os.Stderr = old }(os.Stderr)
	os.Stderr = stderr
	for name, value := range map[string]string{"JOIN": "a:1", "ID": "a", "INSTANCE": "a", "INSECURE": "true", "TIMEOUT": "1s"} {
		t.Setenv("CLUSTERLUCK_"+name, value)
	}
	_, err = service.FromEnv()
	log, _ := os.ReadFile(stderr.Name())
	if err != nil || strings.Count(string(log), "\n") != 1 || !strings.Contains(string(log), "did you mean CLUSTERLUCK_MEET?") {
		t.Errorf("FromEnv = %v and logs %q, want one warning about CLUSTERLUCK_JOIN", err, log)
	}
}

// jobs returns a change that adds a kind with a Timeout of an hour. The method add starts a job of the
// given length, which then adds 100.
func jobs(length time.Duration, runs *atomic.Int64) func(*service.Config) {
	work := entity.Method[int, int]{Kind: "job", Name: "work"}
	kind := entity.Kind[int]{Name: "job", Timeout: time.Hour, Handlers: []entity.Handler[int]{
		entity.Handle(add("job"), func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			if n > 0 {
				work.Send(tx, tx.Key(), 100)
			}
			*tx.State += n
			return *tx.State, nil
		}),
		entity.Handle(work, func(ctx context.Context, tx *entity.Tx[int], n int) (int, error) {
			runs.Add(1)
			*tx.State += n
			select {
			case <-time.After(length):
			case <-ctx.Done():
			}
			return 0, ctx.Err()
		}),
	}}
	return func(c *service.Config) { c.Kinds = append(c.Kinds, service.Host(kind)) }
}

func TestShutdownLetsALongHandlerFinish(t *testing.T) {
	inWorld(t, func(w *world) {
		var runs atomic.Int64
		a := w.start("a", jobs(6*time.Minute, &runs))
		w.pass(10 * time.Second)
		if _, err := add("job").Call(w.Context(), a.node, "k", 1); err != nil {
			w.Fatal(err)
		}
		b := w.start("b", jobs(6*time.Minute, &runs))
		w.pass(10 * time.Second)
		a.signal()
		if err := a.wait(); err != nil {
			w.Error(err)
		}
		if got, err := add("job").Call(w.Context(), b.node, "k", 0); got != 101 || err != nil || runs.Load() != 1 {
			w.Errorf("got the state %d and %v after %d runs, want 101 after one", got, err, runs.Load())
		}

		// The time for handlers does not prolong the last host's wait for another.
		began := time.Now()
		b.signal()
		if err := b.wait(); !errors.Is(err, entity.ErrNoHost) || time.Since(began) > 2*time.Minute {
			w.Errorf("the last host returned %v after %v, want ErrNoHost after a minute", err, time.Since(began))
		}
	})
}

func TestSlowJoinIsLogged(t *testing.T) {
	for id, want := range map[string]int{"a": 0, "b": 1} { // only a is its own seed
		inWorld(t, func(w *world) {
			var log strings.Builder // the handler serializes the writes
			alone := w.start(id, func(c *service.Config) { c.Node.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			w.pass(time.Minute)
			alone.signal()
			alone.wait()
			if got := strings.Count(log.String(), "waiting for the cluster"); got != want {
				w.Errorf("%s has logged the wait %d times, want %d:\n%s", id, got, want, &log)
			}
		})
	}
}
