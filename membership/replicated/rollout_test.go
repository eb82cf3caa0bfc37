package replicated

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A deployment runs instances of a service that leave the ring when they stop, and lose their disks.
type deployment struct {
	*testing.T
	network   *transporttest.Network
	instances []*instance // oldest first
	started   int
	pullTime  atomic.Int64
}

type instance struct {
	*Store
	node *membership.Cluster
	stop func() error
}

func (d *deployment) nodeConfig(id, host string) membership.Config {
	return membership.Config{
		ID: id, Addr: host + ":7022", Network: d.network.Host(host), Insecure: true, InsecureAnywhere: true, Ring: "test",
		Layout: membership.Layout{Points: 16}, Logger: slog.New(slog.DiscardHandler),
	}
}

// start starts an instance, and waits until it is ready.
func (d *deployment) start() {
	d.started++
	id := fmt.Sprint("n", d.started)
	slowPulls := func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
		if r.Event == eventPull {
			sleep(ctx, time.Duration(d.pullTime.Load()))
		}
		return ctx, nil, nil
	}
	i, running := &instance{Store: New(newMemory(nil))}, make(chan *membership.Cluster, 1)
	config := service.Config{
		Node:    d.nodeConfig(id, id),
		Servers: map[string]func(context.Context, *genserver.Server) error{serverName: i.Init},
		OnReady: func(node *membership.Cluster) { running <- node },
		HTTP:    "off",
		Leave:   true,
	}
	config.Node.Interceptors = []transport.Interceptor{{Outgoing: slowPulls}}
	for _, other := range d.instances {
		config.Node.Join = append(config.Node.Join, other.node.Addr())
	}

	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() { result <- service.Run(ctx, config) }()
	select {
	case i.node = <-running:
	case err := <-result:
		d.Fatal(err)
	}
	i.stop = func() error {
		cancel()
		return <-result
	}
	d.instances = append(d.instances, i)

	probe := testenv.Must(clusterhttp.New(i.node, clusterhttp.Config{LoopbackOnly: true}))
	for start := time.Now(); probe.Ready(ctx) != nil; elapse(time.Second) {
		if time.Since(start) > 10*time.Minute {
			d.Fatalf("%s is not ready: %v", id, probe.Ready(ctx))
		}
	}
}

func (d *deployment) stopOldest() error {
	oldest := d.instances[0]
	d.instances = d.instances[1:]
	return oldest.stop()
}

// A handoff takes longer than a departure without a store may.
func TestRolloutLosesNothing(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		d := &deployment{T: t, network: transporttest.New(1)}
		defer func() {
			for len(d.instances) > 0 {
				_ = d.stopOldest()
			}
		}()
		for range 3 {
			d.start()
		}
		if err := d.instances[0].Create(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		for i := range someKeys {
			if err := d.instances[0].Set(t.Context(), fmt.Sprint("k", i), []byte("milk")); err != nil {
				t.Fatal(err)
			}
		}

		d.pullTime.Store(int64(3500 * time.Millisecond))
		var longest time.Duration
		for range 3 {
			d.start()
			start := time.Now()
			if err := d.stopOldest(); err != nil {
				t.Fatal(err)
			}
			longest = max(longest, time.Since(start))
		}
		if n := d.instances[0].node.Ring().Len(); n != 3 || longest < 30*time.Second {
			t.Errorf("the ring has %d members, and the longest handoff took %v", n, longest)
		}

		// Nobody can take the keys of the next one, so it keeps its place, and says so.
		if err := d.stopOldest(); !errors.Is(err, membership.ErrStatesAtRisk) {
			t.Errorf("got %v, want ErrStatesAtRisk", err)
		}
		if keys, err := listKeys(t.Context(), d.instances[0].Store); len(keys) != someKeys {
			t.Errorf("got %d keys, %v, want %d", len(keys), err, someKeys)
		}
	})
}
