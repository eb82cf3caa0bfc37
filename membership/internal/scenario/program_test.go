package scenario_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The servers of a program. Its pool sends to front, which asks store. The others are idle unless its
// background work uses them.
const (
	frontServer    = "front"
	storeServer    = "store"
	uploaderServer = "uploader"
	pollerServer   = "poller"
	fragileServer  = "fragile"
	relayServer    = "relay" // on another node
)

// An application describes a program that does more than serve a pool.
type application struct {
	background string // one of backgrounds
	tree       string // "none", "flat" or "nested"
	strategy   genserver.Strategy
	backoff    bool
	links      string        // one of childLinks
	cleanup    time.Duration // of each OnStop function
	operation  string        // one of operations
	crash      string        // when store crashes: "never", "before", "at the start" or "in the drain"
}

var (
	backgrounds = []string{
		"none", "a timer that casts", "a poller from a timer", "a poller from Init", "a poller from a request",
		"entities that cast", "HTTP handlers that cast", "an endless Async function", "a server that cannot restart",
		"long casts by name", "one long function",
	}
	childLinks = []string{"directly", "through another node", "also from Init", "also from OnStop"}
	operations = []string{"SIGTERM", "SIGTERM with Leave", "drain", "leave"}
)

func drawApplication(dice *rand.Rand) application {
	return application{
		background: pick(dice, backgrounds...), tree: pick(dice, "none", "flat", "nested", "nested"),
		strategy: pick(dice, genserver.OneForOne, genserver.OneForAll, genserver.RestForOne), backoff: dice.IntN(2) == 0,
		links: pick(dice, childLinks...), cleanup: pick(dice, 0, 100*time.Millisecond),
		operation: pick(dice, operations...), crash: pick(dice, "never", "before", "before", "at the start", "in the drain"),
	}
}

// An instance is one process of a program.
type instance struct {
	application
	jobs  *jobLedger // a job ends when front begins to handle it
	relay string     // the reference of the relay

	dirty   atomic.Int32 // the incarnations whose OnStop functions have not finished
	uploads atomic.Int32 // those that have finished
	broken  atomic.Bool  // fragile has crashed
}

// numUploaders is the number of servers whose Async functions a supervisor waits for in turn.
const numUploaders = 4

func uploader(i int) string { return uploaderServer + strconv.Itoa(i) }

// configure makes c run the program.
func (in *instance) configure(c *service.Config) {
	c.Leave = in.operation == "SIGTERM with Leave"
	c.Servers = in.servers()
	c.Handler = func(node *membership.Cluster) http.Handler {
		return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _ = upload(r.Context(), node.Kernel()) })
	}
	switch in.background {
	case "entities that cast":
		c.Kinds = []service.Kind{service.Host(entity.Kind[int]{Name: touch.Kind, Handlers: []entity.Handler[int]{
			entity.Handle(touch, func(ctx context.Context, tx *entity.Tx[int], _ struct{}) (int, error) {
				return 0, upload(ctx, tx.Node().Kernel())
			}),
		}})}
	case "one long function":
		c.Node.CallTimeout = 30 * time.Second
	}
}

// upload gives the first uploader 300 ms of work.
func upload(ctx context.Context, k genserver.Kernel) error {
	return genserver.Cast(ctx, k, uploader(0), "work", 300*time.Millisecond)
}

// servers arranges the servers in the program's tree.
func (in *instance) servers() map[string]initFunc {
	store, front := in.child(storeServer, in.serveStore), in.child(frontServer, in.serveFront)
	others := []genserver.Child{in.child(pollerServer, in.servePoller)}
	for i := range numUploaders {
		others = append(others, in.child(uploader(i), in.serveUploader))
	}

	retrying := genserver.Group{Backoff: transport.Backoff{Max: time.Second}, Children: []genserver.Child{in.child(fragileServer, in.serveFragile)}}
	servers := map[string]initFunc{"retrying": genserver.Supervise(retrying)}
	if in.tree == "none" {
		for _, c := range append(others, store, front) {
			servers[c.Name] = c.Init
		}
		return servers
	}

	// The background work has a tree of its own, which the crash of store does not restart.
	servers["background"] = in.supervise(in.nest("background", others...)...)
	servers["root"] = in.supervise(append([]genserver.Child{store}, in.nest("root", front)...)...)
	return servers
}

func (in *instance) supervise(children ...genserver.Child) initFunc {
	g := genserver.Group{Strategy: in.strategy, Children: children}
	if in.backoff {
		g.Backoff = transport.Backoff{Min: 100 * time.Millisecond}
	}
	return genserver.Supervise(g)
}

// nest puts children below two more supervisors, if the tree is nested.
func (in *instance) nest(name string, children ...genserver.Child) []genserver.Child {
	if in.tree != "nested" {
		return children
	}
	const limit = 3 * time.Second // enough for everything but the Async functions, which it excludes
	inner := genserver.Child{Name: name + "-inner", Init: in.supervise(children...), Shutdown: limit}
	return []genserver.Child{{Name: name + "-middle", Init: in.supervise(inner), Shutdown: limit}}
}

// child adds the program's OnStop function to a server.
func (in *instance) child(name string, init initFunc) genserver.Child {
	return genserver.Child{Name: name, Init: func(ctx context.Context, s *genserver.Server) error {
		in.dirty.Add(1)
		s.OnStop(func(reason error) {
			if errors.Is(reason, transport.ErrStopped) {
				elapse(in.cleanup)
			}
			in.dirty.Add(-1)
		})
		return init(ctx, s)
	}}
}

func handlePing(s *genserver.Server) {
	genserver.Handle(s, "ping", func(context.Context, genserver.From, struct{}) (bool, error) { return true, nil })
}

// ping calls a server that may be down.
func ping(ctx context.Context, s *genserver.Server, ref string) error {
	_, err := genserver.Call[bool](ctx, s.Kernel(), ref, "ping", struct{}{})
	return err
}

func (in *instance) serveStore(ctx context.Context, s *genserver.Server) error {
	if in.links == "also from Init" && in.tree != "none" {
		_ = ping(ctx, s, frontServer) // it starts later, or may be waiting for this server
	}
	handlePing(s)
	genserver.Handle(s, "crash", func(context.Context, genserver.From, struct{}) (bool, error) { panic("as drawn") })
	return nil
}

func (in *instance) serveFront(ctx context.Context, s *genserver.Server) error {
	switch {
	case in.tree == "none":
	case in.links == "also from Init":
		if err := ping(ctx, s, storeServer); err != nil {
			return err
		}
	case in.links == "also from OnStop":
		s.OnStop(func(error) { _ = ping(context.Background(), s, storeServer) })
	}

	handlePing(s)
	genserver.Handle(s, "work", func(ctx context.Context, _ genserver.From, id int) (bool, error) {
		in.jobs.end(id)
		elapse(10 * time.Millisecond)
		if in.links == "through another node" {
			return genserver.Call[bool](ctx, s.Kernel(), in.relay, "pass", storeServer+"@"+s.Node())
		}
		return true, ping(ctx, s, storeServer)
	})
	return nil
}

// serveRelay passes calls back to the node that has sent them.
func serveRelay(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "pass", func(ctx context.Context, from genserver.From, ref string) (bool, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return true, ping(ctx, s, ref) })
	})
	return nil
}

// pause waits for d, unless ctx ends first.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (in *instance) serveUploader(ctx context.Context, s *genserver.Server) error {
	work := func(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
			err := pause(ctx, d)
			if err == nil {
				in.uploads.Add(1)
			}
			return true, err
		})
	}
	genserver.Handle(s, "work", work)
	genserver.Handle(s, "late", func(ctx context.Context, from genserver.From, _ slowToEncode) (bool, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
			err := pause(ctx, 300*time.Millisecond)
			return true, errors.Join(err, service.NodeOf(ctx).CheckRouting()) // a request of its own would need that
		})
	})
	if in.background == "an endless Async function" && s.Name() == uploader(0) {
		return genserver.Cast(ctx, s.Kernel(), s.Name(), "work", 1000*time.Hour)
	}
	return nil
}

// slowToEncode delays a call between its routing and its link.
type slowToEncode struct{ delay time.Duration }

func (s slowToEncode) MarshalBinary() ([]byte, error) {
	elapse(s.delay)
	return nil, nil
}

func (*slowToEncode) UnmarshalBinary([]byte) error { return nil }

// pollTime is the length of one poll.
const pollTime = 500 * time.Millisecond

func (in *instance) servePoller(ctx context.Context, s *genserver.Server) error {
	genserver.Handle(s, "tick", func(ctx context.Context, _ genserver.From, _ struct{}) (bool, error) {
		return true, upload(ctx, s.Kernel())
	})
	genserver.Handle(s, "poll", func(ctx context.Context, from genserver.From, _ struct{}) (bool, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
			if pause(ctx, pollTime) == nil {
				_ = genserver.Cast(ctx, s.Kernel(), s.Name(), "poll", struct{}{}) // a stop ends the loop
			}
			return true, nil
		})
	})

	switch in.background {
	case "a timer that casts":
		s.Every(200*time.Millisecond, "tick", struct{}{})
	case "a poller from a timer":
		s.SendAfter(0, "poll", struct{}{})
	case "a poller from Init":
		return genserver.Cast(ctx, s.Kernel(), s.Name(), "poll", struct{}{})
	}
	return nil
}

func (in *instance) serveFragile(_ context.Context, s *genserver.Server) error {
	if in.broken.Load() {
		return errors.New("its dependency is down")
	}
	genserver.Handle(s, "crash", func(context.Context, genserver.From, struct{}) (bool, error) {
		in.broken.Store(true)
		panic("as drawn")
	})
	return nil
}
