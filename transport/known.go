package transport

import "slices"

// A client is a peer that dialed this node as an admin or an observer. Many may share
// the cookie of such a role, so that the id says little: each start is a peer of
// its own. It is answered, and no request goes to it by its id. What it
// says of itself therefore changes nothing for the nodes.
type client struct {
	id       string
	instance [16]byte
}

// isClient reports whether a peer that was authenticated is one.
func isClient(about Peer) bool { return !about.Initiator && about.Role != RoleNode }

// peer returns what is known of a node, nil if nothing is.
func (k *Kernel) peer(id string) *peer {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.peers[id]
}

// hold returns what is known of a node, if only that it exists. It is not
// forgotten until p.release.
func (k *Kernel) hold(id string) *peer {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.peers[id]
	if p == nil {
		p = newPeer(k, id)
		k.peers[id] = p
	}
	p.holders.Add(1)
	return p
}

// holdKnown holds a node of which something is known, and returns nil if nothing is.
// Who waits for a node, or queues something for it, must hold it: on a peer that was
// forgotten meanwhile both would be in vain.
func (k *Kernel) holdKnown(id string) *peer {
	k.mu.RLock()
	defer k.mu.RUnlock()
	p := k.peers[id]
	if p != nil {
		p.holders.Add(1)
	}
	return p
}

// holdDialer holds the peer that a connection came from.
func (k *Kernel) holdDialer(about Peer) *peer {
	if !isClient(about) {
		return k.hold(about.ID)
	}
	c := client{about.ID, about.Instance}
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.clients[c]
	if p == nil {
		p = newPeer(k, c.id)
		p.client = &c
		k.clients[c] = p
	}
	p.holders.Add(1)
	return p
}

// release ends what hold, holdKnown and holdDialer began.
func (p *peer) release() {
	if p.holders.Add(-1) == 0 && p.isUnused() {
		p.k.forget(p)
	}
}

// forget drops what is known of a node that is gone and cannot be dialed. One
// that can, and that nobody here named, is remembered until too many others are.
func (k *Kernel) forget(p *peer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.isUnusedLocked():
	case p.addr == "":
		k.remove(p)
	case !p.named && !p.listed:
		p.listed = true
		k.unnamed = append(k.unnamed, p)
		if len(k.unnamed) > k.unnamedMax {
			k.forgetUnnamed(p)
		}
	}
}

// forgetUnnamed drops the oldest of the nodes that nobody here named. If it is
// back, it is among them again when it goes. k is locked, and p, the youngest.
func (k *Kernel) forgetUnnamed(p *peer) {
	oldest := k.unnamed[0]
	k.unnamed[0] = nil
	k.unnamed = k.unnamed[1:]
	if oldest != p {
		oldest.mu.Lock()
		defer oldest.mu.Unlock()
	}
	oldest.listed = false
	if oldest.isUnusedLocked() && !oldest.named {
		k.remove(oldest)
	}
}

// isUnused does what isUnusedLocked does, for who has not locked p.
func (p *peer) isUnused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isUnusedLocked()
}

// isUnusedLocked reports whether nothing is connected with a peer, or about to be. p is
// locked.
func (p *peer) isUnusedLocked() bool {
	return p.holders.Load() == 0 && len(p.links) == 0 && p.queue.len == 0 && !p.draining && !p.dialing && !p.backlog.some.Load()
}

// remove drops a peer from the maps. k and p are locked.
func (k *Kernel) remove(p *peer) {
	switch {
	case p.client == nil && k.peers[p.id] == p:
		delete(k.peers, p.id)
	case p.client != nil && k.clients[*p.client] == p:
		delete(k.clients, *p.client)
	}
}

func (k *Kernel) peerList() []*peer { return k.appendPeers(nil) }

func (k *Kernel) appendPeers(dst []*peer) []*peer {
	k.mu.RLock()
	defer k.mu.RUnlock()
	dst = slices.Grow(dst, len(k.peers)+len(k.clients))
	for _, p := range k.peers {
		dst = append(dst, p)
	}
	for _, p := range k.clients {
		dst = append(dst, p)
	}
	return dst
}
