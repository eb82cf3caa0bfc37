package membership

// A member's record holds the address that it advertises, and its handshakes repeat that. A node with a
// Config.Network that listens on all addresses sends the wildcard instead.

import (
	"net"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/transport"
)

// HandshakeAddr returns the address for the handshakes of a kernel that advertises addr. A member states
// that of its record, so that its peers can tell it from a duplicate.
func (r rosterContext) HandshakeAddr(addr string) string {
	if cfg := r.cluster.cfg; cfg.Client || cfg.Network != nil {
		return addr // a client has no record, and the hosts of a Network need not be this machine's addresses
	}
	return discovery.Here(addr)
}

// isAt reports whether the peer of a handshake advertises addr. The host that it has connected from stands
// in for a wildcard, so the result may be false through a relay, a NAT or a second interface.
func isAt(p transport.Peer, addr string) bool {
	port, wildcard := wildcardPort(p.Addr)
	if !wildcard {
		return p.Addr == addr
	}
	host, _, _ := net.SplitHostPort(p.Remote)
	return net.JoinHostPort(host, port) == addr
}

// isProcessOf reports whether r is the record of the process behind a handshake, which has stated the birth
// time born. The result does not depend on the connection's path. The address only tells apart the processes
// that have started in the same millisecond.
func isProcessOf(r *liveness.Rec, p transport.Peer, born uint64) bool {
	if born == 0 { // a client states none
		return isAt(p, r.Addr)
	}
	return born == r.Born && mayBeAt(p, r.Addr)
}

// mayBeAt is like isAt, but a wildcard matches every host.
func mayBeAt(p transport.Peer, addr string) bool {
	port, wildcard := wildcardPort(p.Addr)
	_, wantPort, _ := net.SplitHostPort(addr)
	return p.Addr == addr || wildcard && port == wantPort
}

// wildcardPort returns the port of addr, and reports whether its host is empty or unspecified.
func wildcardPort(addr string) (port string, wildcard bool) {
	host, port, err := net.SplitHostPort(addr)
	return port, err == nil && (host == "" || net.ParseIP(host).IsUnspecified())
}
