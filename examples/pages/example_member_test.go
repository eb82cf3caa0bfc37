package pages_test

// This file has the code of docs/how-to/start-a-member.md that uses membership.Start.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// servePool serves the pool name, with a server of the same name, until ctx or the server ends.
func servePool(ctx context.Context, config membership.Config, name string) error {
	// The node must outlive ctx, so that it can drain.
	node, err := membership.Start(context.WithoutCancel(ctx), config)
	if err != nil {
		return err
	}
	defer node.Close()

	work := genserver.Method[string, string]{Server: name, Name: "work"}
	server, err := genserver.Start(node.Kernel(), name, func(_ context.Context, s *genserver.Server) error {
		work.Handle(s, func(_ context.Context, _ genserver.From, key string) (string, error) {
			return node.ID() + " handled " + key, nil
		})
		return nil
	})
	if err != nil {
		return err
	}

	// With a wrong seed or cookie, this fails, and names the cause.
	joining, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := node.WaitConverged(joining); err != nil {
		return err
	}
	pool := node.Pool(name)
	if err := pool.Register(ctx); err != nil {
		return err
	}

	select {
	case <-ctx.Done():
	case <-server.Done():
		return server.Err() // Close takes the node out of the pool
	}
	stopping, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	drainErr := pool.Drain(stopping)
	return errors.Join(drainErr, server.Stop(stopping))
}

// serveFrontEnd serves HTTP requests until ctx ends.
func serveFrontEnd(ctx context.Context, config membership.Config, l net.Listener, routes func(*membership.Cluster) http.Handler) error {
	// The node must outlive ctx, so that the requests in flight can finish.
	node, err := membership.Start(context.WithoutCancel(ctx), config)
	if err != nil {
		return err
	}
	defer node.Close()
	if err := node.WaitConverged(ctx); err != nil {
		return err
	}

	web := &http.Server{Handler: routes(node), ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- web.Serve(l) }()

	select {
	case <-ctx.Done():
	case err := <-failed:
		return err
	}
	stopping, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return web.Shutdown(stopping)
}

// inBackground runs serve until the returned function is called.
func inBackground(t *testing.T, serve func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() { result <- serve(ctx) }()
	return func() {
		cancel()
		if err := <-result; err != nil {
			t.Error(err)
		}
	}
}

func TestOwnLifecycleRollsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		cookie, seeds := transport.NewCookie(), []string{"a:7022", "b:7022"}
		start := func(id string) (stop func()) {
			addr := id + ":7022"
			config := membership.Config{
				ID:     id,     // unique in the cluster
				Addr:   addr,   // such as "10.0.0.7:7022"
				Join:   seeds,  // may include this node's own address
				Cookie: cookie, // from transport.NewCookie, and the same on all nodes
			}
			config.Network = network.Host(id)
			return inBackground(t, func(ctx context.Context) error { return servePool(ctx, config, "images") })
		}
		stops := map[string]func(){"a": start("a"), "b": start("b")}

		// Each request is slow, so that the front end stops during the last one.
		routes := func(node *membership.Cluster) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(100 * time.Millisecond)
				call := membership.KeyCall{Key: r.URL.Path, Server: "images", Event: "work", Value: r.URL.Path}
				ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
				defer cancel()
				reply, err := membership.CallPool[string](ctx, node.Pool("images"), call)
				fmt.Fprint(w, reply, err)
			})
		}
		l, err := network.Host("web").Listen("web:80")
		if err != nil {
			t.Fatal(err)
		}
		config := membership.Config{Client: true, Join: seeds, Cookie: cookie, Network: network.Host("web")}
		stopFrontEnd := inBackground(t, func(ctx context.Context) error { return serveFrontEnd(ctx, config, l, routes) })
		time.Sleep(10 * time.Second)

		dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
			return network.Host("browser").Dial(ctx, addr)
		}
		browser := &http.Client{Transport: &http.Transport{DialContext: dial}}
		defer browser.CloseIdleConnections()
		get := func(key int) {
			response, err := browser.Get(fmt.Sprint("http://web/", key))
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if body, err := io.ReadAll(response.Body); !strings.Contains(string(body), " handled ") {
				t.Errorf("the front end replied %q, %v", body, err)
			}
		}

		for id, stop := range stops {
			restarted := make(chan func())
			time.AfterFunc(time.Second, func() {
				stop()
				restarted <- start(id)
			})
			for key := range 50 {
				get(key)
			}
			defer (<-restarted)()
		}

		stopped := make(chan struct{})
		time.AfterFunc(50*time.Millisecond, func() {
			stopFrontEnd()
			close(stopped)
		})
		get(0)
		<-stopped
	})
}
