package search

// An alias is a seed address that has led to a node which advertises another. It may be a load balancer,
// which can lead to this node or to other newcomers several times in a row, although a cluster runs behind
// it. A node therefore samples its aliases, by dialing them repeatedly, before it concludes that there is none.

import (
	"slices"
	"time"
)

const (
	// maxSamples is the number of samples that a process takes, of all its aliases together. If a balancer
	// picks one of three nodes at random, they all miss the running one with a probability of 1 in 16,000.
	// More newcomers are no worse, because those that have met wait for each other's samples.
	maxSamples = 24

	// sampleWait limits the time for which samples delay a node that finds only itself. It leaves all of
	// them time to start, even if each uses its full head start.
	sampleWait = 2 * time.Second
)

// A sampling tracks the samples of a process.
type sampling struct {
	began    time.Time  // when the first alias was found
	aliases  []*address // the listed ones, in the order of their turns
	started  int
	inFlight int
}

func (s *sampling) begun() bool { return !s.began.IsZero() }

// add records that a is an alias.
func (s *sampling) add(now time.Time, a *address) {
	if !s.begun() {
		s.began = now
	}
	if !slices.Contains(s.aliases, a) {
		s.aliases = append(s.aliases, a)
	}
}

// nextSample returns a sample, if another should start. The aliases take turns.
func (m *Machine) nextSample(now time.Time) (Attempt, bool) {
	s := &m.sampling
	for m.wantsSample(now) {
		a := s.aliases[0]
		s.aliases = s.aliases[1:]
		if !m.filter.WorthDialing(a.addr) {
			continue
		}

		s.aliases = append(s.aliases, a)
		s.started++
		s.inFlight++
		return Attempt{Addr: a.addr, Recheck: m.reached, at: a, sample: true}, true
	}
	return Attempt{}, false
}

// wantsSample reports whether another sample should start.
func (m *Machine) wantsSample(now time.Time) bool {
	s := &m.sampling
	if len(s.aliases) == 0 || s.started == maxSamples {
		return false
	}

	// A restarted member that finds only itself stops waiting for its saved members.
	findsItself := !m.reached && slices.ContainsFunc(s.aliases, func(a *address) bool { return a.self })
	return findsItself || m.InFirstSearch(now)
}

// awaitsSamples reports whether a sample is in flight, or has yet to start.
func (m *Machine) awaitsSamples(now time.Time) bool {
	return m.sampling.inFlight > 0 || m.wantsSample(now)
}

// OwnAlias returns an address that may be a load balancer, if the samples have ended, and the node has
// found only itself. Otherwise it returns "".
func (m *Machine) OwnAlias(now time.Time) string {
	if m.reached || len(m.sampling.aliases) == 0 || m.awaitsSamples(now) || !m.onlySelf(now) {
		return ""
	}
	return m.sampling.aliases[0].addr
}
