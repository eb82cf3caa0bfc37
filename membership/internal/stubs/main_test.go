package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The benchmark is valid only if a real node takes the stubs for live members.
func TestRealNodeAcceptsTheStubs(t *testing.T) {
	cookie := transport.NewCookie()
	node, err := membership.Start(t.Context(), membership.Config{ID: "real", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	_, err = genserver.Start(node.Kernel(), benchServer, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, benchEvent, func(_ context.Context, _ genserver.From, key string) (string, error) { return key, nil })
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	c := newCluster()
	defer c.close()
	for _, order := range []string{"meet " + node.Addr() + " " + cookie, "add 4 3 0", fmt.Sprintf("call %d %d", 5*time.Millisecond, time.Millisecond)} {
		if err := c.execute(order); err != nil {
			t.Fatalf("%s: %v", strings.Fields(order)[0], err)
		}
	}
	for _, s := range c.stubs {
		if _, err := genserver.Call[string](t.Context(), node.Kernel(), benchServer+"@"+s.kernel.ID(), benchEvent, "key"); err != nil {
			t.Errorf("a call to %s failed: %v", s.kernel.ID(), err)
		}
	}
	if got := len(node.Members()); got != 6 {
		t.Errorf("the node has %d members, want 6", got)
	}
}
