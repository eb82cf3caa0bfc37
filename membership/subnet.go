package membership

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
)

// defaultPort is the listening port of a Config.Addr that is a subnet without a port.
const defaultPort = "7022"

// withLocalAddrs replaces a subnet in Addr or Advertise by this machine's address in it.
func (c Config) withLocalAddrs() (_ Config, err error) {
	if c.Addr, err = c.localAddr(c.Addr, defaultPort, netip.Addr{}); err != nil {
		return c, fmt.Errorf("membership: address to listen on: %w: %w", err, ErrConfig)
	}

	// A node that listens on one of several matching addresses can be dialed only there.
	listens, _ := netip.ParseAddrPort(c.Addr)
	if c.Advertise, err = c.localAddr(c.Advertise, "0", listens.Addr()); err != nil {
		return c, fmt.Errorf("membership: address to advertise: %w: %w", err, ErrConfig)
	}
	return c, nil
}

// localAddr returns the "host:port" that a subnet selects, or addr itself if it is no subnet. The
// subnet may override port. The host is preferred if the subnet contains that.
func (c Config) localAddr(addr, port string, preferred netip.Addr) (string, error) {
	if !discovery.IsSubnet(addr) {
		return addr, nil
	}
	subnet, err := discovery.ParseSubnet(addr)
	if err != nil {
		return "", err
	}

	ip := preferred
	if ip.IsUnspecified() || !subnet.Prefix.Contains(ip.WithZone("")) {
		best, err := subnet.Local()
		if err != nil {
			return "", err
		}
		ip = best[0]
		if len(best) > 1 {
			c.Logger.Warn("several addresses of this machine fit the subnet; narrow it if the lowest is the wrong one",
				"node", c.ID, "subnet", subnet.Prefix.String(), "addr", ip.String(), "candidates", best)
		}
	}
	return net.JoinHostPort(ip.String(), cmp.Or(subnet.Port, port)), nil
}
