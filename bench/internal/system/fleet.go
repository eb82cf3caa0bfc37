package system

import (
	"context"
	"errors"
	"runtime/debug"
	"strconv"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// WithWorkers is the name of the variant of [Fleets] whose servers borrow their goroutines.
const WithWorkers = "SetWorkers"

// A Fleet is a client whose serving process can run thousands of servers.
type Fleet interface {
	// StartServers starts n servers. Calls and casts then go to each of them in turn. Call it once.
	StartServers(n int) error

	// Collect makes the serving process collect its garbage, and release the free memory.
	Collect() error
}

// Fleets returns the systems whose clients are a [Fleet]. [All] omits them.
func Fleets() []System {
	return []System{{
		Name: "servers", Kind: Ours, Note: "this project, default settings",
		Serve: func(sink *Sink) (*Server, error) { return serveFleet(sink, nil) },
		Dial:  dialFleet,
	}, {
		Name: WithWorkers, Kind: Variant, Note: "this project, with Server.SetWorkers",
		Serve: func(sink *Sink) (*Server, error) { return serveFleet(sink, genserver.NewWorkers()) },
		Dial:  dialFleet,
	}}
}

func fleetName(i int) string { return "s" + strconv.Itoa(i) }

// serveFleet starts a node with one server, which starts the others on request. workers may be nil.
func serveFleet(sink *Sink, workers *genserver.Workers) (*Server, error) {
	cookie := transport.NewCookie()
	k, err := transport.Start(context.Background(), transport.Config{ID: oursNode, Addr: loopback + ":0", Cookie: cookie})
	if err != nil {
		return nil, err
	}

	echo := func(_ context.Context, _ genserver.From, req []byte) ([]byte, error) { return req, nil }
	take := func(_ context.Context, _ genserver.From, body []byte) (struct{}, error) {
		sink.Take(body)
		return struct{}{}, nil
	}
	member := func(_ context.Context, s *genserver.Server) error {
		s.SetWorkers(workers)
		genserver.Handle(s, "echo", echo)
		genserver.Handle(s, "take", take)
		return nil
	}

	_, err = genserver.Start(k, oursEcho, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "start", func(_ context.Context, _ genserver.From, n int) (int, error) {
			for i := range n {
				if _, err := genserver.Start(k, fleetName(i), member); err != nil {
					return i, err
				}
			}
			return n, nil
		})
		genserver.Handle(s, "collect", func(context.Context, genserver.From, int) (int, error) {
			debug.FreeOSMemory()
			return 0, nil
		})
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, k.Close())
	}

	stop := func() {
		k.Close()
		if workers != nil {
			workers.Close()
		}
	}
	return &Server{Addr: k.Addr() + "/" + cookie, Close: stop}, nil
}

type fleetClient struct {
	*oursClient
	refs []string
	turn atomic.Uint32
}

func dialFleet(addr string) (Client, error) {
	c, err := dialOurs(addr)
	if err != nil {
		return nil, err
	}
	return &fleetClient{oursClient: c.(*oursClient)}, nil
}

func (c *fleetClient) StartServers(n int) error {
	for i := range n {
		c.refs = append(c.refs, fleetName(i)+"@"+oursNode)
	}
	_, err := genserver.Call[int](context.Background(), c.kernel, c.echo, "start", n)
	return err
}

func (c *fleetClient) Collect() error {
	_, err := genserver.Call[int](context.Background(), c.kernel, c.echo, "collect", 0)
	return err
}

func (c *fleetClient) next() string { return c.refs[c.turn.Add(1)%uint32(len(c.refs))] }

func (c *fleetClient) Call(_, req []byte) ([]byte, error) {
	return genserver.Call[[]byte](context.Background(), c.kernel, c.next(), "echo", req)
}

func (c *fleetClient) Cast(body []byte) error {
	return genserver.Cast(context.Background(), c.kernel, c.next(), "take", body)
}
