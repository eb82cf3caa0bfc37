package overload

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Every stage has a server of this name, and is the only member of its pool. The benchmark thus
// chooses the worker of a request, whatever the keys' hashes are.
const (
	serverName = "stage"
	frontPool  = "front"
)

func workerPool(index int) string { return "worker-" + strconv.Itoa(index) }

func keyCall(req request) membership.KeyCall {
	return membership.KeyCall{Key: "hot", Server: serverName, Event: "work", Value: req}
}

var entityWork = entity.Method[request, int]{Kind: "counter", Name: "work"}

// serveOurs starts a stage under service.Run, and returns its address.
func serveOurs(a assignment) (string, error) {
	id := workerPool(len(a.Workers))
	if a.Stage.Kind == front {
		id = frontPool
	}
	ready := make(chan *membership.Cluster, 1)
	config := service.Config{
		HTTP:    "off",
		Node:    membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: a.Cookie, Join: a.Workers, Logger: slog.New(slog.DiscardHandler)},
		OnReady: func(node *membership.Cluster) { ready <- node },
	}
	switch a.Stage.Kind {
	case entityHost:
		config.Kinds = []service.Kind{service.Host(counterKind(a.Stage))}
	case front:
		config.Servers = map[string]serverInit{serverName: frontServer(a.Stage, len(a.Workers))}
	default:
		config.Servers = map[string]serverInit{serverName: workerServer(a.Stage)}
	}

	ended := make(chan error, 1)
	go func() { ended <- service.Run(context.Background(), config) }()
	select {
	case err := <-ended:
		return "", err
	case node := <-ready:
		ctx, cancel := context.WithTimeout(context.Background(), startMax)
		defer cancel()
		if err := node.WaitConverged(ctx); err != nil {
			return "", err
		}
		return node.Addr(), node.Pool(id).Register(ctx)
	}
}

type serverInit = func(context.Context, *genserver.Server) error

func counterKind(st stage) entity.Kind[int] {
	r := newResource(st)
	work := func(ctx context.Context, tx *entity.Tx[int], req request) (int, error) {
		*tx.State++
		return *tx.State, r.use(ctx, req.Stall)
	}
	return entity.Kind[int]{Name: entityWork.Kind, MaxQueue: st.Mailbox, Handlers: []entity.Handler[int]{entity.Handle(entityWork, work)}}
}

func workerServer(st stage) serverInit {
	return func(_ context.Context, s *genserver.Server) error {
		r := newResource(st)
		s.SetMaxAsync(st.MaxAsync)
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, req request) (int, error) {
			work := func(ctx context.Context) (int, error) { return 0, r.use(ctx, req.Stall) }
			if st.Kind == plainWorker {
				return work(ctx)
			}
			return genserver.Async(ctx, from, work)
		})
		return st.setMailbox(s)
	}
}

func frontServer(st stage, workers int) serverInit {
	return func(_ context.Context, s *genserver.Server) error {
		open := make([]chan struct{}, workers) // the calls to each worker
		for i := range open {
			open[i] = make(chan struct{}, st.PerMember)
		}

		s.SetMaxAsync(st.MaxAsync)
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, req request) (int, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (int, error) {
				if st.PerMember > 0 {
					select {
					case open[req.Worker] <- struct{}{}:
						defer func() { <-open[req.Worker] }()
					default:
						return 0, transport.ErrOverload
					}
				}
				pool := service.NodeOf(ctx).Pool(workerPool(req.Worker))
				return membership.CallPool[int](ctx, pool, keyCall(req))
			})
		})
		return st.setMailbox(s)
	}
}

func (st stage) setMailbox(s *genserver.Server) error {
	if st.Mailbox == 0 {
		return nil
	}
	return s.SetMailbox(genserver.Mailbox{Len: st.Mailbox, Policy: genserver.Reject})
}

// oursClient is a client of the service's cluster.
type oursClient struct {
	node  *membership.Cluster
	entry stageKind
}

// dialOurs connects to the stage at addr, which has the assignment a.
func dialOurs(addr string, a assignment, network transport.Network) (client, error) {
	config := membership.Config{Client: true, Join: []string{addr}, Cookie: a.Cookie, Network: network}
	node, err := membership.Start(context.Background(), config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	if err := node.WaitConverged(ctx); err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return oursClient{node, a.Stage.Kind}, nil
}

func (c oursClient) call(ctx context.Context, req request) (err error) {
	switch c.entry {
	case entityHost:
		_, err = entityWork.Call(ctx, c.node, "hot", req)
	case front:
		_, err = membership.CallPool[int](ctx, c.node.Pool(frontPool), keyCall(req))
	default:
		_, err = membership.CallPool[int](ctx, c.node.Pool(workerPool(req.Worker)), keyCall(req))
	}
	return err
}

// castSize is the length of a cast's body.
const castSize = 256

// castEvery casts to the first worker at the given interval until ctx ends, and returns the number of
// accepted casts. It falls behind while backpressure blocks it.
func (c oursClient) castEvery(ctx context.Context, interval time.Duration) (accepted int) {
	cast := keyCall(request{Body: make([]byte, castSize)})
	for next := time.Now(); ctx.Err() == nil; next = next.Add(interval) {
		time.Sleep(time.Until(next))
		if c.node.Pool(workerPool(0)).Cast(ctx, cast) == nil {
			accepted++
		}
	}
	return accepted
}

func (c oursClient) close() { c.node.Close() }
