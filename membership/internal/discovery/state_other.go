//go:build !linux

package discovery

// addrStates returns nil, so that all addresses count as primary.
func addrStates() map[ifaceAddr]addrState { return nil }
