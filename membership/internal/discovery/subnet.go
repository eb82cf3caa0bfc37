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

	// Split off the port. If that fails, the whole address is the prefix, possibly in brackets.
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

// Local returns this machine's best addresses in the subnet, in ascending order. There are several if the
// choice is ambiguous. If it has none, the error lists its addresses.
//
// Only interfaces that are up count. The result depends neither on their order nor on the routes.
func (s Subnet) Local() ([]netip.Addr, error) { return chooseIn(s.Prefix, localAddrs()) }

// chooseIn implements [Subnet.Local].
func chooseIn(prefix netip.Prefix, addrs []localAddr) (best []netip.Addr, _ error) {
	matches := matching(prefix, addrs)
	if len(matches) == 0 {
		return nil, fmt.Errorf("no local address is in the subnet %s; this machine has %s", prefix, describe(addrs))
	}

	top := slices.MinFunc(matches, func(a, b localAddr) int { return cmp.Compare(a.rank(), b.rank()) }).rank()
	for _, a := range matches {
		switch {
		case a.rank() != top:
		case a.ip.IsLinkLocalUnicast():
			best = append(best, a.ip.WithZone(a.name)) // an IPv6 address cannot be dialed without it
		default:
			best = append(best, a.ip)
		}
	}
	slices.SortFunc(best, netip.Addr.Compare)
	return slices.Compact(best), nil
}

// matching returns the addresses in prefix whose interfaces are up. It marks an IPv4 address as secondary
// if it follows a primary one on its interface, because only Linux reports that, and only for equal masks.
func matching(prefix netip.Prefix, addrs []localAddr) (matches []localAddr) {
	hasPrimary := make(map[string]bool) // by interface
	for _, a := range addrs {
		if a.flags&net.FlagUp == 0 || !prefix.Contains(a.ip) {
			continue
		}
		if a.ip.Is4() && a.rank() == rankPrimary {
			if hasPrimary[a.name] {
				a.state = secondary
			}
			hasPrimary[a.name] = true
		}
		matches = append(matches, a)
	}
	return matches
}

// A rank is lower for an address that is likelier to lead other nodes to this machine alone, and to last.
type rank int

const (
	rankPrimary    rank = iota
	rankSecondary       // a failover daemon may move it to another machine
	rankHostMask        // a load balancer or a failover daemon adds its shared address with a /32 mask
	rankDeprecated      // it works until its lifetime ends
	rankTentative       // it will probably work in a second
	rankLinkLocal
	rankOnLoopback // a load balancer adds its shared address there
	rankUnusable   // it has no carrier, like a bridge without ports, or another machine has it
	rankLoopback   // it can never work, whereas a carrier may come
)

// rank returns the worst rank that applies to a.
func (a localAddr) rank() rank {
	onLoopback := a.flags&net.FlagLoopback != 0
	switch {
	case a.ip.IsLoopback():
		return rankLoopback
	case a.state == duplicated, a.flags&net.FlagRunning == 0 && !onLoopback:
		return rankUnusable
	case onLoopback:
		return rankOnLoopback
	case a.ip.IsLinkLocalUnicast():
		return rankLinkLocal
	case a.state == tentative:
		return rankTentative
	case a.state == deprecated:
		return rankDeprecated
	case a.ip.Is4() && a.bits == 32:
		return rankHostMask
	case a.state == secondary:
		return rankSecondary
	}
	return rankPrimary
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
