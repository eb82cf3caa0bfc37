package handoff

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

const (
	// coordinatorKey is the key whose owner is the coordinator of a placement.
	coordinatorKey = "$surveyor"

	// surveyTime limits a shared survey, and the wait for the coordinator to have the placement.
	surveyTime = 2 * time.Second
)

// A coordinator runs the two rounds of settling for all hosts that have gained keys, so that a
// change costs O(n) calls instead of O(n^2). Both rounds lie between a host's request and its
// result, so they prove what its own would. It keeps no result: a short-lived host could carry a
// state past rounds that began before the request.
type coordinator struct {
	settler *Settler

	mu      sync.Mutex
	running bool
	next    *sharedSurvey // has sent no request yet
}

// A sharedSurvey is two rounds on behalf of the hosts that asked before it began.
type sharedSurvey struct {
	epoch   keys.Epoch
	done    chan struct{}
	rounds  [2]round
	missing []string
}

// serve waits for the next survey, and returns its result for the node from.
func (c *coordinator) serve(ctx context.Context, from string, req protocol.SurveyRequest) protocol.SurveyResult {
	lagging := time.NewTimer(surveyTime)
	defer lagging.Stop()
	epoch, changed := c.settler.table.Current()
	for epoch.ID != req.Placement {
		select {
		case <-changed:
		case <-lagging.C:
			return protocol.SurveyResult{Missing: []string{c.settler.self}}
		case <-ctx.Done():
			return protocol.SurveyResult{}
		}
		epoch, changed = c.settler.table.Current()
	}
	survey := c.join(epoch)
	select {
	case <-survey.done:
		return survey.resultFor(from, req.Store)
	case <-ctx.Done():
		return protocol.SurveyResult{}
	}
}

// join returns the next survey of an epoch. One that waits for another epoch ends inconclusively.
func (c *coordinator) join(epoch keys.Epoch) *sharedSurvey {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next != nil && c.next.epoch.Context != epoch.Context {
		close(c.next.done)
		c.next = nil
	}
	if c.next == nil {
		c.next = &sharedSurvey{epoch: epoch, done: make(chan struct{})}
	}
	if !c.running {
		c.running = true
		go c.run()
	}
	return c.next
}

// run runs one survey at a time, while there are requests.
func (c *coordinator) run() {
	for {
		select {
		case <-time.After(linger):
			// The pause lets the requests of other hosts join this survey.
		case <-c.settler.life.Done():
		}
		c.mu.Lock()
		survey := c.next
		c.next = nil
		c.running = survey != nil
		c.mu.Unlock()
		if survey == nil {
			return
		}
		survey.run(c.settler)
	}
}

func (v *sharedSurvey) run(s *Settler) {
	defer close(v.done)
	ctx, cancel := context.WithTimeout(v.epoch.Context, surveyTime)
	defer cancel()
	p := v.epoch.Placement
	req := protocol.StatusRequest{List: true}
	acceptAll := func(protocol.Status) bool { return true }
	for i := range v.rounds {
		v.rounds[i], v.missing = s.survey(ctx, p, p.PeerIDs(), req, acceptAll)
		own := s.table.Status(s.self, req)
		v.rounds[i][s.self] = own
		if own.Placement != p.ID {
			v.missing = append(v.missing, s.self)
		}
		if v.missing != nil {
			return
		}
	}
}

// resultFor evaluates a finished survey for one host, which checks its own generation.
func (v *sharedSurvey) resultFor(host string, stored bool) protocol.SurveyResult {
	first, second := v.rounds[0], v.rounds[1]
	result := protocol.SurveyResult{OnlyStores: onlyStores(first) && onlyStores(second), Missing: v.missing}
	for _, r := range v.rounds {
		for id, status := range r {
			if !status.Lists {
				result.Unsupported = true
			}
			holds := status.Holds || status.Exposed && !stored || slices.Contains(status.Owners, host)
			if holds && id != host && !slices.Contains(result.Holders, id) {
				result.Holders = append(result.Holders, id)
			}
		}
	}
	complete := second != nil && result.Missing == nil && !result.Unsupported
	result.Settled = complete && result.Holders == nil && sameHosts(first, second)
	return result
}
