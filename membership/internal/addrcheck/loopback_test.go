package addrcheck_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/addrcheck"
)

// machine has the address 10.0.0.7, and knows two names.
var machine = addrcheck.Machine{
	Addrs: func() ([]net.Addr, error) {
		return []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 7), Mask: net.CIDRMask(24, 32)}}, nil
	},
	Lookup: func(_ context.Context, _, host string) ([]netip.Addr, error) {
		ip, err := netip.ParseAddr(strings.NewReplacer("localhost", "::1", "db.example", "::ffff:10.0.0.8").Replace(host))
		if err != nil {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{ip}, nil
	},
}

func TestLoopbackWarnsOnce(t *testing.T) {
	for _, tt := range []struct {
		name, listens, seed, selected string
		want                          int
	}{
		{"seed on another machine", "127.0.0.1:7022", "10.0.0.8:7022", "", 1},
		{"IPv6", "[::1]:7022", "[fdaa::8]:7023", "", 1},
		{"names", "localhost:7022", "db.example:7023", "", 1},
		{"its own seed, where it does not listen", "127.0.0.1:7022", "10.0.0.7:7022", "", 1},
		{"subnet of another network", "127.0.0.1:7022", "", "10.0.0.7:7022", 1},
		{"both", "127.0.0.1:7022", "10.0.0.8:7022", "10.0.0.7:7022", 1},

		{"seed on loopback", "127.0.0.1:7022", "127.0.0.2:7022", "", 0},
		{"seed named localhost", "127.0.0.1:7022", "localhost:7023", "", 0},
		{"wildcard seed", "127.0.0.1:7022", "0.0.0.0:7023", "", 0},
		{"another node of this machine", "127.0.0.1:7022", "10.0.0.7:7023", "", 0},
		{"unknown name", "127.0.0.1:7022", "typo.example:7022", "", 0},
		{"loopback subnet", "127.0.0.1:7022", "", "127.0.0.1:7022", 0},
		{"listens on all addresses", "[::]:7022", "10.0.0.8:7022", "10.0.0.7:7022", 0},
		{"listens on the network", "10.0.0.7:7022", "10.0.0.8:7022", "", 0},
	} {
		var log strings.Builder
		check := addrcheck.NewLoopback(tt.listens, machine, slog.New(slog.NewTextHandler(&log, nil)))
		for range 2 {
			check.CheckSelected(tt.selected)
			check.CheckSeed(t.Context(), tt.seed)
		}
		if got := strings.Count(log.String(), "set --host, CLUSTERLUCK_HOST or Config.Addr"); got != tt.want {
			t.Errorf("%s: got %d warnings, want %d:\n%s", tt.name, got, tt.want, &log)
		}
	}
}
