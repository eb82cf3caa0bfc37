package discovery

import (
	"net"
	"net/netip"
	"slices"
)

// Here returns the address to advertise for a node that listens at listens. That is
// listens itself unless its host is a wildcard, which is replaced by the best address of
// this machine, or by 127.0.0.1 if it has none. Here sends no packets.
//
// Only interfaces that are up and are not loopback count. In order of preference, the
// address is the source of the IPv4 or the IPv6 default route, a global unicast address,
// or a link-local address. Among equals, an interface with a carrier beats one without,
// and IPv4 beats IPv6.
func Here(listens string) string {
	host, port, err := net.SplitHostPort(listens)
	ip, _ := netip.ParseAddr(host)
	if err != nil || host != "" && !ip.IsUnspecified() {
		return listens
	}
	return join(choose(localAddrs(), defaultSources()), port)
}

// A localAddr is an address of a network interface.
type localAddr struct {
	ip    netip.Addr // without a zone
	bits  int        // the length of its mask
	name  string     // of the interface
	flags net.Flags
	state addrState
}

// An addrState is the operating system's opinion of an address.
type addrState uint8

const (
	primary    addrState = iota
	secondary            // a further IPv4 address in one network, or a temporary IPv6 address
	deprecated           // its lifetime is ending
	tentative            // duplicate address detection has yet to finish
	duplicated           // that has found it on another machine
)

// An ifaceAddr is an address, with the index of its interface.
type ifaceAddr struct {
	index int
	ip    netip.Addr
}

// choose implements the preferences of [Here]. sources are the source addresses of the
// default routes.
func choose(addrs []localAddr, sources []netip.Addr) netip.Addr {
	best, bestScore := netip.AddrFrom4([4]byte{127, 0, 0, 1}), -1
	for _, a := range addrs {
		global := a.ip.IsGlobalUnicast()
		if a.flags&net.FlagUp == 0 || a.flags&net.FlagLoopback != 0 || !global && !a.ip.IsLinkLocalUnicast() {
			continue
		}
		score := 0
		for _, good := range [...]bool{global, slices.Contains(sources, a.ip), a.flags&net.FlagRunning != 0, a.ip.Is4()} {
			if score *= 2; good {
				score++
			}
		}
		if score > bestScore {
			best, bestScore = a.ip, score
			if !global {
				best = best.WithZone(a.name) // IPv6 link-local addresses cannot be dialed without it
			}
		}
	}
	return best
}

// localAddrs returns the addresses of all interfaces that can be read, in the order of the operating system.
func localAddrs() (addrs []localAddr) {
	interfaces, _ := net.Interfaces()
	states := addrStates()
	for _, i := range interfaces {
		list, _ := i.Addrs()
		for _, a := range list {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				ip := prefix.Addr().Unmap()
				addrs = append(addrs, localAddr{ip: ip, bits: prefix.Bits(), name: i.Name, flags: i.Flags, state: states[ifaceAddr{i.Index, ip}]})
			}
		}
	}
	return addrs
}

// defaultSources returns the source addresses of the default routes. Connecting a UDP
// socket only consults the routing table. The destinations are reserved for documentation
// (RFC 5737, RFC 3849), so normally no more specific route covers them.
func defaultSources() (sources []netip.Addr) {
	for _, to := range [...]string{"203.0.113.1:9", "[2001:db8::1]:9"} {
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(to)))
		if err != nil {
			continue // no route
		}
		sources = append(sources, c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap())
		_ = c.Close()
	}
	return sources
}
