package membership_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

// The step "containers" of .ci/run tests subnets on several interfaces.
func TestSubnetSelectsTheAddress(t *testing.T) {
	for _, tt := range []struct{ addr, advertise, want string }{
		{"127.0.0.0/8:0", "", "127.0.0.1:"},
		{"127.0.0.1:0", "127.0.0.0/8", "127.0.0.1:"},
		{"127.0.0.0/8:0", "127.0.0.0/8:9", "127.0.0.1:9"},
		{"127.0.0.1:0", "0.0.0.0/0", "127.0.0.1:"}, // the listening address wins over the other matches
	} {
		node, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: tt.addr, Advertise: tt.advertise, Insecure: true})
		if err != nil {
			t.Errorf("Addr %q, Advertise %q: %v", tt.addr, tt.advertise, err)
			continue
		}
		if got := node.Members()[0].Addr; !strings.HasPrefix(got, tt.want) || strings.HasSuffix(got, ":0") || got != node.Addr() {
			t.Errorf("Addr %q, Advertise %q: the node advertises %q, and Addr returns %q", tt.addr, tt.advertise, got, node.Addr())
		}
		node.Close()
	}
}

func TestUnusableSubnetFailsTheStart(t *testing.T) {
	const absent = "255.255.255.255/32"
	for _, tt := range []struct{ addr, advertise, want string }{
		{absent, "", "address to listen on: no local address is in the subnet " + absent + "; this machine has "},
		{"127.0.0.1:0", absent + ":7022", "127.0.0.1/8 ("},
		{"127.0.0.0/33:0", "", `address to listen on: invalid subnet "127.0.0.0/33:0"`},
		{"127.0.0.1:0", "fdaa::/16:7022", `address to advertise: invalid subnet "fdaa::/16:7022"`},
	} {
		node, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: tt.addr, Advertise: tt.advertise, Insecure: true})
		if err == nil {
			node.Close()
		}
		if !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Addr %q, Advertise %q: got %v, want ErrConfig with %q", tt.addr, tt.advertise, err, tt.want)
		}
	}
}
