package lifecycle_test

// This file runs a service on the node "b", beside a member "a", for the table of package service.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A deployment is the way in which b runs its program.
type deployment struct {
	pool       string // "none"; "sole" if only b serves the pool; or "shared"
	ring       string // "stays", "Leave" for that setting, or "store" for a process of service.Start
	supervised bool
}

// serverNames lists the servers of each node. A supervisor starts them in this order, and so stops "front" first.
var serverNames = []string{"other", "store", "front"}

// A world is the cluster of one row.
type world struct {
	deployment
	t       *testing.T
	ctx     context.Context // ends with the row
	network *transporttest.Network
	store   entity.Store // nil unless the deployment has one
	key     string       // of an entity on b; see findKey
	a, b    *process
	log     watchedLog   // of b
	cleanup atomic.Int64 // the time of each OnStop function of b

	accepted, finished [tallyCount]atomic.Int64
	cleaned            atomic.Int64 // the OnStop functions of b that have returned
}

// A process is one node, and its program.
type process struct {
	*membership.Cluster
	host     string
	servers  sync.Map // by name
	contexts sync.Map // of their init functions, likewise
	stop     func() error
}

func (p *process) server(name string) *genserver.Server {
	s, _ := p.servers.Load(name)
	return s.(*genserver.Server)
}

func newWorld(t *testing.T, d deployment, serveHTTP bool) *world {
	ctx, cancel := context.WithCancel(context.Background())
	w := &world{deployment: d, t: t, ctx: ctx, network: transporttest.New(1)}
	w.network.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: latency})
	if d.ring == "store" {
		w.store = storetest.NewMemory()
	}

	w.a, w.b = &process{host: "a"}, &process{host: "b"}
	w.start(w.a, w.config(w.a))
	c := w.config(w.b)
	w.deploy(&c, serveHTTP)
	w.start(w.b, c)

	t.Cleanup(func() {
		cancel()
		_ = w.a.Close()
		_ = w.a.stop()
		w.network.Close()
		elapse(2 * time.Minute) // for the timers of the nodes
	})
	elapse(5 * sec)
	return w
}

// config returns the program that both nodes run.
func (w *world) config(p *process) service.Config {
	kind := entity.Kind[int]{Name: save.Kind, Store: w.store, Handlers: []entity.Handler[int]{
		entity.Handle(save, func(ctx context.Context, _ *entity.Tx[int], j job) (bool, error) {
			return true, w.perform(ctx, p, j)
		}),
		entity.Handle(locate, func(context.Context, *entity.Tx[int], struct{}) (string, error) { return p.host, nil }),
	}}
	c := service.Config{
		Node: membership.Config{Addr: p.host + ":7022", Network: w.network.Host(p.host), Logger: slog.New(slog.DiscardHandler)},
		HTTP: "off", Kinds: []service.Kind{service.Host(kind)}, Servers: map[string]initFunc{},
	}
	for _, name := range serverNames {
		c.Servers[name] = w.serve(p)
	}

	if w.store != nil {
		c.Store = service.NewStore(func(context.Context) (entity.Store, error) { return w.store, nil })
	} else {
		c.Node.ID, c.Node.Join, c.Node.Insecure = p.host, []string{"a:7022"}, true
	}
	return c
}

// deploy adds the settings that only b has.
func (w *world) deploy(c *service.Config, serveHTTP bool) {
	c.Leave = w.ring == "Leave"
	c.Node.Logger = slog.New(&w.log)

	if w.supervised {
		var g genserver.Group
		for _, name := range serverNames {
			g.Children = append(g.Children, genserver.Child{Name: name, Init: c.Servers[name]})
		}
		c.Servers = map[string]initFunc{"root": genserver.Supervise(g)}
	}

	if serveHTTP {
		listener, err := w.network.Host("b").Listen("b:80")
		must(w.t, err)
		c.Listener = listener
		c.Handler = func(*membership.Cluster) http.Handler { return http.HandlerFunc(w.serveHTTP) }
	}
}

// start runs a service, and returns once it is ready.
func (w *world) start(p *process, c service.Config) {
	ready := make(chan struct{})
	c.OnListen = func(node *membership.Cluster, _ string) { p.Cluster = node }
	c.OnReady = func(*membership.Cluster) { close(ready) }

	ctx, signal := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- service.Run(ctx, c) }()
	p.stop = func() error {
		signal()
		return <-done
	}
	select {
	case <-ready:
	case err := <-done:
		w.t.Fatal(err)
	}

	if w.pool == "shared" || w.pool == "sole" && p == w.b {
		must(w.t, p.Pool("front").Register(w.ctx))
	}
}

// serve returns the init function of a server that performs the steps of jobs.
func (w *world) serve(p *process) initFunc {
	return func(ctx context.Context, s *genserver.Server) error {
		p.servers.Store(s.Name(), s)
		p.contexts.Store(s.Name(), ctx)
		if p == w.b {
			s.OnStop(func(error) {
				elapse(time.Duration(w.cleanup.Load()))
				w.cleaned.Add(1)
			})
		}

		genserver.Handle(s, "step", func(ctx context.Context, from genserver.From, j job) (bool, error) {
			perform := func(ctx context.Context) (bool, error) { return true, w.perform(ctx, p, j) }
			if j.Steps[0].Async {
				return genserver.Async(ctx, from, perform)
			}
			return perform(ctx)
		})
		genserver.Handle(s, "context", func(ctx context.Context, _ genserver.From, kept chan context.Context) (bool, error) {
			kept <- ctx
			return true, nil
		})
		genserver.Handle(s, "async context", func(ctx context.Context, from genserver.From, kept chan context.Context) (bool, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
				kept <- ctx
				return sleep(ctx, forever), nil
			})
		})
		return nil
	}
}

var (
	save   = entity.Method[job, bool]{Kind: "record", Name: "save"}
	locate = entity.Method[struct{}, string]{Kind: "record", Name: "locate"}
)

// findKey sets w.key. The IDs of a deployment with a store are random, and so is the host of any fixed key.
func findKey(w *world) {
	for n := 0; ; n++ {
		w.key = strconv.Itoa(n)
		host, err := locate.Call(w.ctx, w.b.Cluster, w.key, struct{}{})
		must(w.t, err)
		if host == "b" {
			return
		}
	}
}

// post sends j to the HTTP handler of b, which performs its first step.
func (w *world) post(ctx context.Context, j job) error {
	body, err := json.Marshal(j)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://b/", bytes.NewReader(body))
	if err != nil {
		return err
	}

	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return w.network.Host("browser").Dial(ctx, addr)
	}
	reply, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		return errors.New(reply.Status)
	}
	return nil
}

func (w *world) serveHTTP(reply http.ResponseWriter, r *http.Request) {
	var j job
	err := json.NewDecoder(r.Body).Decode(&j)
	if err == nil {
		err = w.perform(r.Context(), w.b, j)
	}
	if err != nil {
		reply.WriteHeader(http.StatusServiceUnavailable)
	}
}

// send sends the first step of j from a process.
func (w *world) send(ctx context.Context, from *process, j job) error {
	s := j.Steps[0]
	if s.Bare {
		ctx = context.Background()
	}
	ref := s.To
	if node := map[string]*process{"a": w.a, "b": w.b}[s.Node]; node != nil {
		ref += "@" + node.ID()
	}

	var err error
	switch {
	case s.To == "entity":
		_, err = save.Call(ctx, from.Cluster, w.key, j)
	case s.To == "HTTP":
		err = w.post(ctx, j)
	case s.Call:
		_, err = genserver.Call[bool](ctx, from.Kernel(), ref, "step", j)
	default:
		err = genserver.Cast(ctx, from.Kernel(), ref, "step", j)
	}
	return err
}

// perform does the work of the first step of j, and sends the next.
func (w *world) perform(ctx context.Context, p *process, j job) error {
	s := j.Steps[0]
	if !sleep(ctx, s.Time) {
		return ctx.Err()
	}
	if s.Crash {
		panic("as planned")
	}

	j = j.next()
	if len(j.Steps) == 0 {
		w.finished[j.Tally].Add(1)
		return nil
	}
	for range cmp.Or(s.Fan, 1) {
		if err := w.send(ctx, p, j); err != nil {
			return err
		}
	}
	return nil
}
