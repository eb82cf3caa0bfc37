package pages_test

// This file has the event loop of docs/how-to/run-a-cluster-with-seeds.md.

import (
	"context"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

func followEvents(ctx context.Context, node *membership.Cluster, logger *log.Logger) {
	for e := range node.Events(ctx) {
		switch e.Kind {
		case membership.Up, membership.Down, membership.Stopped, membership.Exited:
			logger.Println(e.Node, e.Kind)
		case membership.Message:
			logger.Printf("%s: %s", e.Topic, e.Body)
		case membership.Resync: // the loop fell behind, and missed events
			logger.Println(node.Members())
		}
	}
}

func TestEventsShowBroadcastsAndFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clustertest.New(t, 3), t.Context()
		var out strings.Builder
		go followEvents(ctx, c.Node("n1"), log.New(&out, "", 0))
		synctest.Wait()

		node := c.Node("n2")
		err := node.Broadcast(ctx, "invalidate", []byte("user:42"))
		time.Sleep(time.Second)
		c.Kill("n3")
		c.WaitAgree()
		if want := "invalidate: user:42\nn3 down\n"; err != nil || out.String() != want {
			t.Errorf("got %q, %v, want %q", &out, err, want)
		}
	})
}
