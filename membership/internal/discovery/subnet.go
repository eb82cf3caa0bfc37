package discovery

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// A Subnet stands for this machine's address in a network.
type Subnet struct {
	Prefix netip.Prefix // masked
	Port   string       // in decimal; empty if none was given
}

// IsSubnet reports whether an address is meant as a subnet, which may be invalid: it starts with
// an IP address, or a mistyped IPv4 address, and a slash follows. A path or a URL does not.
func IsSubnet(addr string) bool {
	head, _, found := strings.Cut(addr, "/")
	if !found {
		return false
	}
	head = strings.Trim(head, "[]")
	if _, err := netip.ParseAddr(head); err == nil {
		return true
	}
	return head != "" && head[0] != '.' && strings.Trim(head, "0123456789.:") == ""
}

// ParseSubnet parses a subnet in CIDR notation, with an optional port: "10.0.9.0/24",
// "10.0.9.0/24:7022", "fdaa::/16" or "[fdaa::/16]:7022". It ignores the bits after the prefix.
func ParseSubnet(addr string) (Subnet, error) {
	invalid := fmt.Errorf("invalid subnet %.64q, want one such as 10.0.9.0/24, 10.0.9.0/24:7022 or [fdaa::/16]:7022", addr)

	var s Subnet
	host, port, err := net.SplitHostPort(addr)
	if err == nil {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return Subnet{}, invalid
		}
		s.Port = strconv.FormatUint(n, 10)
	} else {
		host = addr
		if strings.HasPrefix(addr, "[") && strings.HasSuffix(addr, "]") {
			host = addr[1 : len(addr)-1]
		}
	}

	prefix, err := netip.ParsePrefix(host)
	if err != nil || prefix.Addr().Is4In6() { // a mapped prefix would contain no address of an interface
		return Subnet{}, invalid
	}
	s.Prefix = prefix.Masked()
	return s, nil
}

// String returns the subnet in the form that [ParseSubnet] takes.
func (s Subnet) String() string {
	if s.Port == "" {
		return s.Prefix.String()
	}
	return net.JoinHostPort(s.Prefix.String(), s.Port)
}

// Local returns this machine's address in the subnet. If it has none, the error lists its addresses.
//
// Only interfaces that are up count. The lowest of several addresses wins, so the result depends
// neither on the order of the interfaces nor on the routes. These come after all others, in this
// order: an IPv4 address with a /32 mask, a link-local address, and one of the loopback interface.
func (s Subnet) Local() (netip.Addr, error) { return chooseIn(s.Prefix, localAddrs()) }

// chooseIn implements [Subnet.Local].
func chooseIn(prefix netip.Prefix, addrs []localAddr) (netip.Addr, error) {
	var matches []localAddr
	for _, a := range addrs {
		if a.flags&net.FlagUp != 0 && prefix.Contains(a.ip) {
			matches = append(matches, a)
		}
	}
	if len(matches) == 0 {
		return netip.Addr{}, fmt.Errorf("no local address is in the subnet %s; this machine has %s", prefix, describe(addrs))
	}

	best := slices.MinFunc(matches, func(a, b localAddr) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.ip.Compare(b.ip), strings.Compare(a.name, b.name))
	})
	if best.ip.IsLinkLocalUnicast() {
		return best.ip.WithZone(best.name), nil // an IPv6 address cannot be dialed without it
	}
	return best.ip, nil
}

// rank is lower for an address that is likelier to lead other nodes to this machine alone. A load
// balancer or a failover daemon adds its shared address with a /32 mask, or to the loopback interface.
func (a localAddr) rank() int {
	switch {
	case a.flags&net.FlagLoopback != 0:
		return 3
	case a.ip.IsLinkLocalUnicast():
		return 2
	case a.ip.Is4() && a.bits == 32:
		return 1
	}
	return 0
}

// describe lists addresses for an error. Each has a form that is valid as a subnet.
func describe(addrs []localAddr) string {
	var list []string
	for _, a := range addrs {
		where := a.name
		if a.flags&net.FlagUp == 0 {
			where += ", down"
		}
		list = append(list, fmt.Sprintf("%s (%s)", netip.PrefixFrom(a.ip, a.bits), where))
	}
	return cmp.Or(strings.Join(list, ", "), "none")
}
