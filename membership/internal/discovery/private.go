package discovery

import "net/netip"

// Private returns the source address of a default route if that is not reachable from the
// internet, and otherwise the loopback address.
func Private() netip.Addr { return choosePrivate(defaultSources()) }

func choosePrivate(sources []netip.Addr) netip.Addr {
	shared := netip.MustParsePrefix("100.64.0.0/10") // RFC 6598; many container networks use it
	for _, ip := range sources {
		if ip.IsPrivate() || shared.Contains(ip) {
			return ip
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}
