package main

// Rule 1, fence: a replica refuses a request that was routed by another ring than its own. Once
// two of a key's three replicas have a new ring, the old ring has no quorum left.

// fenced runs f under the lock, if this node has the sender's ring. All access to data is in such an f.
func (s *store) fenced(senderRing string, f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.dateRingLocked(); err != nil {
		return err
	}
	// The ring is read again, because it may have changed while it was being dated.
	if senderRing != s.dated || senderRing != nameOf(s.node.Ring()) {
		return errBehind
	}
	return f()
}

// dateRingLocked fails if the node's ring is older than one by which it has answered. A node saves
// the changes that it learns by gossip after a delay, so a crash can take its ring back.
func (s *store) dateRingLocked() error {
	ring := nameOf(s.node.Ring())
	if ring == s.dated {
		return nil
	}

	last, now := s.progress, s.progress
	now.Collections, now.Clock = s.node.State().Collections, *s.node.Clock()
	sameCount := now.Collections == last.Collections // a collection makes the clock drop
	if now.Collections < last.Collections || sameCount && !now.Clock.Descends(&last.Clock) {
		return errBehind
	}
	if err := s.saveLocked(now); err != nil {
		return err
	}
	s.dated = ring
	return nil
}
