package clusterhttp

import (
	"context"
	"sync"
	"time"
)

const (
	// maxGrace is how long a node stays ready while the members disagree. A hung member does
	// not report its ring until it is declared down, and must not make all others unready.
	maxGrace = 30 * time.Second

	// recheckTime is the interval between background checks while agreement is unconfirmed.
	// Each check polls the neighbors, so a burst of changes must not cause one per change.
	recheckTime = 5 * time.Second
)

// A gracePeriod records since when the members may have disagreed.
type gracePeriod struct {
	started chan struct{} // signaled when since is set; has a capacity of 1

	mu     sync.Mutex
	earned bool      // the members have agreed since this node entered the ring
	since  time.Time // zero if nothing has changed since they last agreed
}

// record notes whether the members are known to agree. It reports whether they do, or did
// within maxGrace.
func (p *gracePeriod) record(now time.Time, agree bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if agree {
		p.earned, p.since = true, time.Time{}
		return true
	}
	if p.since.IsZero() {
		p.since = now
		select {
		case p.started <- struct{}{}:
		default:
		}
	}
	return p.earned && now.Sub(p.since) < maxGrace
}

// end requires a new agreement before the node is ready.
func (p *gracePeriod) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.earned = false
}

// watchAgreement checks between readiness probes whether the members agree on the ring. A node stays ready for a grace
// period after they stop agreeing, and the start of that period must not depend on when a probe comes. watchAgreement
// sends no messages while the cluster is unchanged, and returns when the node is closed.
func (h *Handler) watchAgreement() {
	closed := h.cluster.Kernel().Done()
	for {
		// Discard the signal of an earlier disagreement. It would end the wait below although nothing new has happened.
		select {
		case <-h.grace.started:
		default:
		}

		// Get the channel before the check, so that a change during the check is not missed.
		updated, out := h.cluster.Updated(), h.cluster.Out()
		agree := !out && h.waiting(context.Background()) == "" // waiting returns the reason for a disagreement
		h.grace.record(time.Now(), agree)

		// While the members agree, no further check is needed until one of these events.
		if agree {
			select {
			case <-updated:
				// The membership has changed. That starts the grace period, which lasts until a check finds agreement.
				const confirmed = false
				h.grace.record(time.Now(), confirmed)
			case <-h.grace.started: // a readiness probe has found a disagreement
			case <-closed:
				return
			}
		}

		// A node that has been out of the ring gets no grace period, and must agree with the members again before it is
		// ready. out predates the check and the wait, so ask again.
		if out || h.cluster.Out() {
			h.grace.end()
		}

		// Pause before the next check, which may send a message to every member.
		select {
		case <-time.After(recheckTime):
		case <-closed:
			return
		}
	}
}
