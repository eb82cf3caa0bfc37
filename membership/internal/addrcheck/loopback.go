package addrcheck

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
)

// A Machine describes the local network stack.
type Machine struct {
	Addrs  func() ([]net.Addr, error)                                            // like net.InterfaceAddrs
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error) // like net.Resolver.LookupNetIP
}

// A Loopback warns once if a node that listens on loopback has to do with other machines, whose nodes
// cannot dial it. A nil Loopback checks nothing. It is safe for concurrent use.
type Loopback struct {
	listens string
	port    string
	machine Machine
	log     *slog.Logger
	warned  atomic.Bool
}

// NewLoopback returns the check of a node that listens at the given address, or nil unless that is
// a loopback address.
func NewLoopback(listens string, m Machine, log *slog.Logger) *Loopback {
	host, port, _ := net.SplitHostPort(listens)
	if ip, _ := netip.ParseAddr(host); !ip.IsLoopback() && host != "localhost" {
		return nil
	}
	return &Loopback{listens: listens, port: port, machine: m, log: log}
}

// CheckSeed warns if the address of a seed or a member is elsewhere. It blocks while it resolves a name.
func (l *Loopback) CheckSeed(ctx context.Context, addr string) {
	if l == nil || l.warned.Load() {
		return
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return
	}

	ips, _ := l.machine.Lookup(ctx, "ip", host) // the dial reports a name that does not resolve
	if slices.ContainsFunc(ips, func(ip netip.Addr) bool { return l.elsewhere(ip.Unmap(), port) }) {
		l.warn("seed", addr)
	}
}

// CheckSelected warns if the address that a subnet has selected for the node to advertise is not a
// loopback address. It is an address of this machine, so no port mapping can lead from there to the node.
func (l *Loopback) CheckSelected(advertised string) {
	at, err := netip.ParseAddrPort(advertised)
	if l != nil && err == nil && !at.Addr().IsLoopback() {
		l.warn("advertised", advertised)
	}
}

// elsewhere reports whether a seed shows that loopback is not enough. Another node of this machine can
// dial loopback. A seed with this machine's address and this node's port is meant to be this node.
func (l *Loopback) elsewhere(ip netip.Addr, port string) bool {
	if ip.IsLoopback() || ip.IsUnspecified() {
		return false
	}
	addrs, _ := l.machine.Addrs()
	local := slices.ContainsFunc(addrs, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == ip.WithZone("")
	})
	return !local || port == l.port
}

func (l *Loopback) warn(key, addr string) {
	if !l.warned.Swap(true) {
		l.log.Warn("this node listens on loopback, where other machines cannot dial it; "+
			"set --host, CLUSTERLUCK_HOST or Config.Addr to its address, to a subnet such as 10.0.9.0/24, or to 0.0.0.0",
			"addr", l.listens, key, addr)
	}
}
