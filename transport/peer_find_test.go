package transport_test

import (
	"context"
	"errors"
	"testing"

	"github.com/clusterluck/clusterluck/transport"
)

func TestNodesAreFoundWhenTheyAreCalled(t *testing.T) {
	bubble(t, func(w *world) {
		where := map[string]string{"b": "b:1"}
		a := w.start("a", func(c *transport.Config) { c.Find = func(id string) string { return where[id] } })
		call := func(node string) error {
			_, err := a.Call(context.Background(), node, "echo", transport.Message{Body: []byte("x")})
			return err
		}
		b := w.start("b", nil)
		b.Register("echo", &echo{})
		if err := call("b"); err != nil {
			t.Errorf("call to a node that can be found: %v", err)
		}
		if err := call("c"); !errors.Is(err, transport.ErrUnknownNode) {
			t.Errorf("call to an unknown node: %v", err)
		}

		b.Close()
		where["b"] = "elsewhere:1"
		moved := w.start("b", func(c *transport.Config) { c.Addr, c.Network = "elsewhere:1", w.net.Host("elsewhere") })
		moved.Register("echo", &echo{})
		if err := call("b"); err != nil {
			t.Errorf("call to a node that moved: %v", err)
		}
		moved.Close()
		a.Drop("b", false)
		if err := a.Cast(context.Background(), "b", "echo", transport.Message{}); err != nil {
			t.Errorf("cast to a node that can be found: %v", err)
		}
		if p, ok := a.Peer("b"); !ok || p.Queued != 1 {
			t.Errorf("a cast to a node that does not run leaves %+v", p)
		}
	})
}

// Config.Find is also consulted when the first request to a node is a ping or a monitor.
func TestNodesAreFoundWhenTheyAreWatched(t *testing.T) {
	bubble(t, func(w *world) {
		where := map[string]string{"b": "b:1", "c": "c:1"}
		a := w.start("a", func(c *transport.Config) { c.Find = func(id string) string { return where[id] } })
		w.start("b", nil)
		record(w, w.start("c", nil), "box", -1)
		if _, err := a.Ping(context.Background(), "b"); err != nil {
			t.Errorf("ping of a node that can be found: %v", err)
		}
		if _, err := a.Ping(context.Background(), "d"); !errors.Is(err, transport.ErrUnknownNode) {
			t.Errorf("ping of an unknown node: %v", err)
		}
		var down error
		stop := a.Monitor("c", "box", func(err error) { down = err })
		defer stop()
		if settle(); down != nil {
			t.Errorf("monitor of a server that runs: %v", down)
		}
	})
}
