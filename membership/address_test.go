package membership_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// An earlier release compares the two as strings, and delays the link if they differ.
func TestHandshakeStatesTheAddressOfTheRecord(t *testing.T) {
	stated := make(chan string, 1)
	peer, err := transport.Start(t.Context(), transport.Config{
		ID: "peer", Addr: "127.0.0.1:0", Insecure: true,
		Admit: func(p transport.Peer) error {
			stated <- p.Addr
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()

	for _, advertise := range []string{":0", "0.0.0.0:0", "[::]:9"} {
		node, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Advertise: advertise, Insecure: true})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := node.Kernel().Connect(t.Context(), peer.Addr()); err != nil || <-stated != node.Addr() {
			t.Errorf("with Advertise %q, the handshake does not state %q: %v", advertise, node.Addr(), err)
		}
		node.Close()
	}
}
