package discovery

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// A Resolver performs DNS lookups, and must honor its context. [net.Resolver] implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// A Config lists the seeds and sets the pace of lookups. A zero field selects its default.
type Config struct {
	// Seeds lists the places to look for members:
	//
	//	10.0.0.7:7022      an address
	//	db.example:7022    every address of a name
	//	srv:db.example     every address of the service _clusterluck._tcp.db.example
	//	dns+srv:db.example the same
	//	srv:_db._tcp.example, _db._tcp.example    of another service
	Seeds []string

	// Discover, if not nil, is one more seed. The addresses that it returns are not resolved.
	Discover func(context.Context) ([]string, error)

	// Own holds the addresses of this node. One with an empty or unspecified host, such as
	// 0.0.0.0, stands for all addresses of this machine.
	Own []string

	// Verbatim disables the resolution of "name:port" seeds, for a network that resolves names
	// itself.
	Verbatim bool

	Resolver   Resolver                   // default net.DefaultResolver
	Interfaces func() ([]net.Addr, error) // returns the addresses of this machine; default net.InterfaceAddrs
	Rand       *rand.Rand                 // for shuffling and jitter; randomly seeded by default

	Timeout    time.Duration // of a lookup; default 15 s, which is enough to try three DNS servers
	PauseMin   time.Duration // the first pause at the fast pace; default 500 ms
	PauseMax   time.Duration // the limit up to which that pause doubles; default 10 s
	PauseLater time.Duration // the pause at the slow pace; default 1 min
}

func (c Config) withDefaults() Config {
	set := func(d *time.Duration, value time.Duration) {
		if *d <= 0 {
			*d = value
		}
	}
	set(&c.Timeout, 15*time.Second)
	set(&c.PauseMin, DefaultPauseMin)
	set(&c.PauseMax, max(DefaultPauseMax, c.PauseMin))
	set(&c.PauseLater, DefaultPauseLater)
	if c.Resolver == nil {
		c.Resolver = net.DefaultResolver
	}
	if c.Interfaces == nil {
		c.Interfaces = net.InterfaceAddrs
	}
	if c.Rand == nil {
		c.Rand = random.New()
	}
	return c
}

// own returns the addresses of this node. If those of the machine cannot be listed, the node
// may dial itself, which is harmless.
func (c *Config) own() map[string]bool {
	own := make(map[string]bool)
	for _, addr := range c.Own {
		own[addr] = true
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			continue
		}
		ip, err := netip.ParseAddr(host)
		if err == nil {
			own[join(ip, port)] = true
		}
		if host != "" && (err != nil || !ip.IsUnspecified()) {
			continue
		}
		addrs, _ := c.Interfaces()
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				own[join(prefix.Addr(), port)] = true
			}
		}
	}
	return own
}

// Spell returns an address as an [Answer] would list it.
func Spell(addr string) string {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return addr
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port()).String()
}

// join returns the canonical form of an address.
func join(ip netip.Addr, port string) string { return net.JoinHostPort(ip.Unmap().String(), port) }
