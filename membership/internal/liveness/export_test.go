package liveness

import "time"

// Penalty returns the flapping penalty of a node at the given time.
func (d *Detector) Penalty(now time.Time, node string) float64 {
	d.wake(now)
	return d.penalty(node)
}
