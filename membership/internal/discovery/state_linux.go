package discovery

import (
	"encoding/binary"
	"net/netip"
	"syscall"
)

// addrStates returns the states of this machine's addresses, which package net omits. It returns
// nil if the kernel does not list them.
func addrStates() map[ifaceAddr]addrState {
	table, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_UNSPEC)
	if err != nil {
		return nil
	}
	messages, _ := syscall.ParseNetlinkMessage(table)

	states := make(map[ifaceAddr]addrState)
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR || len(m.Data) < syscall.SizeofIfAddrmsg {
			continue
		}
		// The message starts with a struct ifaddrmsg; see rtnetlink(7).
		flags, index := m.Data[2], int(binary.NativeEndian.Uint32(m.Data[4:]))
		attrs, _ := syscall.ParseNetlinkRouteAttr(&m)
		states[ifaceAddr{index, localIP(attrs)}] = stateOf(flags)
	}
	return states
}

// localIP returns the address that attrs describe. On a point-to-point link, IFA_ADDRESS is the peer's.
func localIP(attrs []syscall.NetlinkRouteAttr) (ip netip.Addr) {
	for _, a := range attrs {
		if a.Attr.Type == syscall.IFA_LOCAL || a.Attr.Type == syscall.IFA_ADDRESS && !ip.IsValid() {
			ip, _ = netip.AddrFromSlice(a.Value)
		}
	}
	return ip
}

// stateOf returns the state of an address with the given ifa_flags.
func stateOf(flags uint8) addrState {
	switch {
	case flags&syscall.IFA_F_DADFAILED != 0:
		return duplicated
	case flags&syscall.IFA_F_TENTATIVE != 0:
		return tentative
	case flags&syscall.IFA_F_DEPRECATED != 0:
		return deprecated
	case flags&syscall.IFA_F_SECONDARY != 0: // for IPv6, the same bit is IFA_F_TEMPORARY
		return secondary
	}
	return primary
}
