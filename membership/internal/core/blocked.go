package core

import "time"

// EvictionBlocked is [eviction.Absences.Blocked].
func (n *Node) EvictionBlocked(now time.Time) string { return n.absent.Blocked(now) }
