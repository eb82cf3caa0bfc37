package transport_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// Any relay may be the only one that reaches the node, and a search may end before it has asked the last.
// A request for a relay must therefore test a silent link as any call does, and not wait for keepalives.
func TestForgottenLinkToARelayIsReplaced(t *testing.T) {
	tests := []struct {
		name              string
		relays, forgotten int // the other relays cannot reach the node
	}{
		{"the only relay", 1, 1},
		{"the only one that reaches the node", 2, 1},
		{"more than a search has time for", 8, 8},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				relays := make([]string, tt.relays)
				for i := range relays {
					relays[i] = fmt.Sprint("r", i)
					w.start(relays[i], relayVia())
				}
				var firewall tracker
				a := w.start("a", func(c *transport.Config) {
					relayVia(relays...)(c)
					findByID(c)
					firewall.install(c)
				})
				b := w.start("b", nil)
				if err := b.Register("echo", &echo{}); err != nil {
					w.t.Fatal(err)
				}

				for _, id := range relays[:tt.forgotten] {
					w.connect(a, id)
					w.connect(b, id)
				}
				firewall.flushes.Add(1)
				for _, id := range relays[tt.forgotten:] {
					w.connect(a, id)
					w.net.Cut(id, "b")
				}
				w.net.Cut("a", "b")

				recovers(w, a, "b", 7*time.Second)
			})
		})
	}
}
