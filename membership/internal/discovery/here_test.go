package discovery

import (
	"net"
	"net/netip"
	"testing"
)

func TestHereKeepsExplicitHosts(t *testing.T) {
	for _, listens := range []string{"127.0.0.1:7022", "[::1]:7022", "[fe80::1%eth0]:7022", "node.example:7022", "no port"} {
		if got := Here(listens); got != listens {
			t.Errorf("Here(%q) = %q, want it unchanged", listens, got)
		}
	}
}

func TestChoose(t *testing.T) {
	const up = net.FlagUp | net.FlagRunning
	on := func(name, ip string, flags net.Flags) localAddr {
		return localAddr{ip: netip.MustParseAddr(ip), name: name, flags: flags}
	}
	var (
		lo        = on("lo", "127.0.0.1", up|net.FlagLoopback)
		virtual   = on("lo", "10.96.0.1", up|net.FlagLoopback)
		down      = on("eth1", "10.1.0.7", 0)
		noCarrier = on("br0", "172.18.0.1", net.FlagUp)
		bridge    = on("docker0", "172.17.0.1", up)
		v4        = on("eth0", "10.0.0.7", up)
		v6        = on("eth0", "fd00::7", up)
		linkLocal = on("eth0", "fe80::7", up)
	)
	for _, tt := range []struct {
		name    string
		addrs   []localAddr
		sources []netip.Addr
		want    string
	}{
		{"no interfaces", nil, nil, "127.0.0.1"},
		{"nothing usable", []localAddr{lo, virtual, down}, nil, "127.0.0.1"},
		{"service address on lo", []localAddr{lo, virtual, v4}, []netip.Addr{virtual.ip}, "10.0.0.7"},
		{"interface is down", []localAddr{down, v4}, nil, "10.0.0.7"},
		{"no carrier", []localAddr{noCarrier, v6}, nil, "fd00::7"},
		{"default route", []localAddr{bridge, v4}, []netip.Addr{v4.ip}, "10.0.0.7"},
		{"only an IPv6 default route", []localAddr{bridge, v6}, []netip.Addr{v6.ip}, "fd00::7"},
		{"both default routes", []localAddr{v6, v4}, []netip.Addr{v4.ip, v6.ip}, "10.0.0.7"},
		{"global before link-local", []localAddr{linkLocal, v6}, nil, "fd00::7"},
		{"link-local has its zone", []localAddr{lo, linkLocal}, nil, "fe80::7%eth0"},
	} {
		if got := choose(tt.addrs, tt.sources); got.String() != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
