package route

import (
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
)

// This file keeps keys away from the instances that can dial out but cannot be dialed, as behind NAT. The
// members that such an instance has dialed can call it, but clients and other such instances cannot.

// OutOfReach reports whether the local node has no connection to a member, and cannot dial it either.
func (p *Placement) OutOfReach(id string) bool {
	if !p.Undialable[id] {
		return false
	}
	peer, _ := p.cluster.Kernel().Peer(id)
	return !peer.Connected
}

// undialableMembers returns the live members that have announced that they cannot be dialed. It returns
// none if one of the hosts keeps states in memory, where a key must have a single owner, or if a member
// announces nothing about it, as one with seeds does, and so would compute other owners.
func undialableMembers(members []membership.Member, hosts map[string]Host) map[string]bool {
	for _, h := range hosts {
		if !h.Instance.Stored() {
			return nil
		}
	}
	undialable := make(map[string]bool)
	for _, m := range members {
		if m.Status != membership.StatusAlive && m.Status != membership.StatusSuspect {
			continue
		}
		switch m.Meta[hostmeta.DialableKey] {
		case "":
			return nil
		case hostmeta.Undialable:
			undialable[m.ID] = true
		}
	}
	return undialable
}

// mayHaveLostRelay reports whether neither the local node nor a member that is down can be dialed. Two such members
// declare each other down when their last relay stops, although both keep running.
func mayHaveLostRelay(members []membership.Member, self string) bool {
	var local, down bool
	for _, m := range members {
		switch {
		case m.Meta[hostmeta.DialableKey] != hostmeta.Undialable:
		case m.ID == self:
			local = true
		case m.Status == membership.StatusDown:
			down = true
		}
	}
	return local && down
}

// keyHolders returns the hosts that take keys: those that can be dialed, or all if there is no such host.
// It may modify hosts.
func keyHolders(hosts []hashring.Node, undialable map[string]bool) []hashring.Node {
	if !slices.ContainsFunc(hosts, func(n hashring.Node) bool { return !undialable[n.ID] }) {
		return hosts
	}
	return slices.DeleteFunc(hosts, func(n hashring.Node) bool { return undialable[n.ID] })
}
