package discovery

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestParseSubnet(t *testing.T) {
	const invalid, other = "invalid", "no subnet"
	for addr, want := range map[string]string{
		"10.0.9.0/24":       "10.0.9.0/24",
		"10.0.9.0/24:7022":  "10.0.9.0/24:7022",
		"10.0.9.0/24:0":     "10.0.9.0/24:0",
		"10.0.9.0/24:07022": "10.0.9.0/24:7022",
		"10.0.9.0/24:65535": "10.0.9.0/24:65535",
		"10.0.9.7/24":       "10.0.9.0/24", // as "ip addr" prints it
		"10.0.9.7/32":       "10.0.9.7/32",
		"0.0.0.0/0":         "0.0.0.0/0",
		"[10.0.9.0/24]:1":   "10.0.9.0/24:1",
		"fdaa::/16":         "fdaa::/16",
		"[fdaa::/16]":       "fdaa::/16",
		"[FDAA::7/16]:7022": "[fdaa::/16]:7022",
		"::1/128":           "::1/128",
		"::/0":              "::/0",

		"10.0.9.0/":              invalid,
		"10.0.9.0/33":            invalid,
		"10.0.9.0/-1":            invalid,
		"10.0.9/24":              invalid,
		"10.0.9.256/24":          invalid,
		"10.0.9.0/255.255.255.0": invalid,
		"10.0.9.0:7022/24":       invalid,
		"10.0.9.0/24:":           invalid,
		"10.0.9.0/24:http":       invalid,
		"10.0.9.0/24:65536":      invalid,
		"10.0.9.0/24,fdaa::/16":  invalid,
		"10.0.9.0/24 ":           invalid,
		"fdaa::/129":             invalid,
		"fdaa::/16:7022":         invalid,
		"[fdaa::]/16:7022":       invalid,
		"[fdaa::/16":             invalid,
		"fe80::%eth0/64":         invalid,
		"::ffff:10.0.9.0/120":    invalid,

		"":                 other,
		"10.0.9.7:7022":    other,
		"[fdaa::7]:7022":   other,
		"db.example:7022":  other,
		"http://db:7022":   other,
		"/run/node.socket": other,
		"./node.socket":    other,
	} {
		s, err := ParseSubnet(addr)
		got := s.String()
		switch {
		case err != nil && IsSubnet(addr):
			got = invalid
		case !IsSubnet(addr):
			got = other
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", addr, got, want)
		}
	}
}

// FuzzParseSubnet checks that IsSubnet recognizes every valid subnet, that none is also the address
// of a host, and that a subnet keeps its meaning when it is printed.
func FuzzParseSubnet(f *testing.F) {
	f.Add("10.0.9.7/24:07022") // with host bits, and a padded port
	f.Add("[fdaa::/16]:7022")
	f.Add("fdaa::/16:7022") // without its brackets
	f.Add("[]")
	f.Fuzz(func(t *testing.T, addr string) {
		s, err := ParseSubnet(addr)
		if err != nil {
			return
		}
		if _, err := netip.ParseAddrPort(addr); err == nil || !IsSubnet(addr) {
			t.Fatalf("%q is the subnet %s, but may be taken for a host", addr, s)
		}
		if !s.Prefix.IsValid() || s.Prefix != s.Prefix.Masked() {
			t.Fatalf("%q has the prefix %s", addr, s.Prefix)
		}
		if again, err := ParseSubnet(s.String()); err != nil || again != s {
			t.Fatalf("%q is %s, which parses as %s, %v", addr, s, again, err)
		}
	})
}

func TestChooseInSubnet(t *testing.T) {
	on := func(name, addr string, flags net.Flags) localAddr {
		p := netip.MustParsePrefix(addr)
		return localAddr{ip: p.Addr(), bits: p.Bits(), name: name, flags: flags}
	}
	in := func(state addrState, a localAddr) localAddr {
		a.state = state
		return a
	}
	const running = net.FlagUp | net.FlagRunning
	var (
		idle      = on("br0", "10.0.9.1/24", net.FlagUp)
		failover  = on("eth0", "10.0.9.5/24", running)
		lo        = on("lo", "127.0.0.1/8", net.FlagUp|net.FlagLoopback)
		balanced  = on("lo", "10.0.9.2/24", net.FlagUp|net.FlagLoopback)
		floating  = on("eth0", "10.0.9.3/32", running)
		down      = on("eth3", "10.0.9.4/24", 0)
		overlay   = on("eth0", "10.0.9.9/24", running)
		second    = on("eth2", "10.0.9.10/24", running)
		bridge    = on("eth1", "172.18.0.3/16", running)
		v6        = on("eth0", "fdaa::7/128", running)
		secondV6  = on("eth0", "fdaa::1:7/64", running)
		linkLocal = on("eth0", "fe80::7/64", running)
		sameLocal = on("eth1", "fe80::7/64", running)
		autoIP    = on("eth1", "169.254.0.7/16", running)
		pod       = on("eth0", "192.168.0.7/32", running)
	)
	for _, tt := range []struct {
		name, subnet string
		addrs        []localAddr
		want         string
	}{
		{"one match", "10.0.9.0/24", []localAddr{lo, bridge, overlay, v6}, "10.0.9.9"},
		{"wider than the network", "172.16.0.0/12", []localAddr{lo, bridge, overlay}, "172.18.0.3"},
		{"a tie, sorted by number", "10.0.9.0/24", []localAddr{second, overlay}, "10.0.9.9 10.0.9.10"},
		{"a narrower subnet", "10.0.9.10/31", []localAddr{second, overlay}, "10.0.9.10"},
		{"shared addresses come later", "10.0.9.0/24", []localAddr{balanced, floating, down, second}, "10.0.9.10"},
		{"only a /32", "0.0.0.0/0", []localAddr{lo, autoIP, pod}, "192.168.0.7"},
		{"link-local before loopback", "0.0.0.0/0", []localAddr{lo, autoIP}, "169.254.0.7"},
		{"loopback", "127.0.0.0/8", []localAddr{lo, overlay}, "127.0.0.1"},
		{"IPv6", "::/0", []localAddr{overlay, linkLocal, secondV6, v6}, "fdaa::7 fdaa::1:7"},
		{"link-local has its zone", "fe80::/10", []localAddr{v6, sameLocal, linkLocal}, "fe80::7%eth0 fe80::7%eth1"},
		{"an idle bridge", "10.0.9.0/24", []localAddr{idle, balanced}, "10.0.9.2"},
		{"no carrier yet", "0.0.0.0/0", []localAddr{lo, idle}, "10.0.9.1"},
		{"a failover address", "10.0.9.0/24", []localAddr{overlay, failover}, "10.0.9.9"},
		{"only the failover address matches", "10.0.9.4/30", []localAddr{overlay, failover}, "10.0.9.5"},
		{"temporary", "fdaa::/16", []localAddr{in(secondary, v6), secondV6}, "fdaa::1:7"},
		{"deprecated", "fdaa::/16", []localAddr{in(deprecated, v6), in(secondary, secondV6)}, "fdaa::1:7"},
		{"tentative", "fdaa::/16", []localAddr{in(tentative, v6), in(deprecated, secondV6)}, "fdaa::1:7"},
		{"a duplicate", "fdaa::/16", []localAddr{in(duplicated, v6), in(tentative, secondV6)}, "fdaa::1:7"},
		{"no match", "10.0.9.0/24", []localAddr{lo, down, v6}, "no local address is in the subnet 10.0.9.0/24; " +
			"this machine has 127.0.0.1/8 (lo), 10.0.9.4/24 (eth3, down), fdaa::7/128 (eth0)"},
		{"no interfaces", "::/0", nil, "no local address is in the subnet ::/0; this machine has none"},
	} {
		prefix := netip.MustParsePrefix(tt.subnet)
		best, err := chooseIn(prefix, tt.addrs)
		got := strings.Trim(fmt.Sprint(best), "[]")
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}

		slices.SortStableFunc(tt.addrs, func(a, b localAddr) int { return strings.Compare(b.name, a.name) })
		if sorted, _ := chooseIn(prefix, tt.addrs); !slices.Equal(sorted, best) {
			t.Errorf("%s: got %s, and %s with the interfaces in another order", tt.name, best, sorted)
		}
	}
}
