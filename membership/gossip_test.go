package membership

import (
	"log/slog"
	"testing"
	"time"
)

// If its gossip server panics, a node must shut down rather than keep accepting
// connections without gossiping.
func TestGossipPanicClosesNode(t *testing.T) {
	c, err := Start(t.Context(), Config{ID: "a", Addr: "127.0.0.1:0", Insecure: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	c.do(func(*gossip, time.Time) { panic("a planted bug") })
	select {
	case <-c.closed:
	case <-time.After(time.Minute):
		t.Error("the node keeps running without its gossip server")
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}
