package pages_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func TestClientKnowsOwnersOnceConverged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		member, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "a:7022", Cookie: cookie, Network: network.Host("a")})
		if err != nil {
			t.Fatal(err)
		}
		defer member.Close()

		node := startClient(t, network, cookie, member.Addr())
		defer node.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := node.WaitConverged(ctx); err != nil {
			t.Fatal(err)
		}
		if got := node.Owner("user:42"); got != "a" {
			t.Errorf("Owner = %q, want the only member, a", got)
		}
	})
}

// The pool mail has one member, so a client's casts must wait while that member restarts.
func TestTwoKindsOfWorkerRollOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		cookie, seeds := transport.NewCookie(), []string{"images-1:7022", "images-2:7022"}
		start := func(id string) (stop func()) {
			config := membership.Config{ID: id, Addr: id + ":7022", Join: seeds, Cookie: cookie, Network: network.Host(id)}
			pool, _, _ := strings.Cut(id, "-")
			return inBackground(t, func(ctx context.Context) error { return servePool(ctx, config, pool) })
		}
		ids, stops := []string{"images-1", "mail-1", "images-2"}, map[string]func(){}
		for _, id := range ids {
			stops[id] = start(id)
		}
		node := startClient(t, network, cookie, seeds...)
		defer node.Close()
		time.Sleep(10 * time.Second)

		var keys []string
		for _, id := range ids {
			restarted := make(chan func())
			time.AfterFunc(time.Second, func() {
				stops[id]()
				restarted <- start(id)
			})
			for range 50 {
				key := fmt.Sprint("user:", len(keys))
				keys = append(keys, key)
				if reply, err := callAndCast(t.Context(), node, key); err != nil || !strings.HasPrefix(reply, "images-") {
					t.Errorf("while %s restarts, %s gives %q, %v", id, key, reply, err)
				}
				time.Sleep(100 * time.Millisecond)
			}
			defer (<-restarted)()
		}

		// Batches are formed with the pool's ring, so it must name the member that serves each key.
		ring, served := node.Pool("images").Ring(), map[string]int{}
		for _, key := range keys {
			owner, _ := ring.Owner(key)
			served[owner]++
			if reply, err := callAndCast(t.Context(), node, key); err != nil || reply != owner+" handled "+key {
				t.Fatalf("%s, whose owner is %s, gives %q, %v", key, owner, reply, err)
			}
		}
		if served["images-1"] == 0 || served["images-2"] == 0 {
			t.Errorf("the keys per member are %v, want some for both", served)
		}
	})
}

func startClient(t *testing.T, network *transporttest.Network, cookie string, seeds ...string) *membership.Cluster {
	t.Helper()
	node, err := membership.Start(t.Context(), membership.Config{Client: true, Join: seeds, Cookie: cookie, Network: network.Host("web")})
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// callAndCast calls the pool images, and then casts to the pool mail.
func callAndCast(ctx context.Context, node *membership.Cluster, key string) (string, error) {
	call := membership.KeyCall{Key: key, Server: "images", Event: "work", Value: key}
	reply, err := membership.CallPool[string](ctx, node.Pool("images"), call)
	if err != nil {
		return "", err
	}
	call.Server = "mail"
	return reply, node.Pool("mail").Cast(ctx, call)
}
