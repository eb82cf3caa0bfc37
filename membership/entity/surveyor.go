package entity

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

const (
	// A host with fewer than sharedFrom peers asks them itself, which is quicker.
	sharedFrom = 6

	// surveyTime limits a shared survey, and the wait for the surveyor to have the view.
	surveyTime = 2 * time.Second

	// surveyAttempts is the number of inconclusive surveys after which a host asks by itself.
	surveyAttempts = 3

	// surveyorKey is the key whose owner is the surveyor of a view.
	surveyorKey = "$surveyor"
)

// A surveyRequest asks the surveyor whether the caller may settle.
type surveyRequest struct {
	View  [32]byte `cbor:"1,keyasint"`
	Store bool     `cbor:"2,keyasint,omitempty"` // the caller settles in store mode
}

// A verdict answers a surveyRequest. If it is zero, the survey was inconclusive.
type verdict struct {
	Settled     bool     `cbor:"1,keyasint,omitempty"`
	OnlyStores  bool     `cbor:"2,keyasint,omitempty"` // all hosts are in store mode
	Holders     []string `cbor:"3,keyasint,omitempty"` // they hold keys of the caller
	Missing     []string `cbor:"4,keyasint,omitempty"` // they did not answer in the view
	Unsupported bool     `cbor:"5,keyasint,omitempty"` // a host cannot list what it holds
}

// A surveyor runs the two rounds of settling for all hosts that have gained keys, so that a change
// costs O(n) calls instead of O(n^2). Both rounds lie between a host's request and its verdict, so
// they prove what its own would. It keeps no result: a short-lived host could carry a state past
// rounds that began before the request. Its fields require Host.mu.
type surveyor struct {
	host    *Host
	running bool
	next    *survey // has asked no question yet
}

type survey struct {
	view    *view
	ctx     context.Context // done when the view changes
	done    chan struct{}
	rounds  [2]map[string]status
	missing []string
}

// serve waits for the next survey, and returns its verdict for the node from.
func (s *surveyor) serve(ctx context.Context, from string, r surveyRequest) verdict {
	h := s.host
	lagging := time.NewTimer(surveyTime)
	defer lagging.Stop()
	for h.lock(); h.view.id != r.View; h.lock() {
		changed := h.changed
		h.unlock()
		select {
		case <-changed:
		case <-lagging.C:
			return verdict{Missing: []string{h.self}}
		case <-ctx.Done():
			return verdict{}
		}
	}
	if s.next != nil && s.next.ctx != h.viewCtx {
		close(s.next.done)
		s.next = nil
	}
	if s.next == nil {
		s.next = &survey{view: h.view, ctx: h.viewCtx, done: make(chan struct{})}
	}
	joined := s.next
	if !s.running {
		s.running = true
		go s.run()
	}
	h.unlock()
	select {
	case <-joined.done:
		return joined.verdict(from, r.Store)
	case <-ctx.Done():
		return verdict{}
	}
}

// run runs one survey at a time, while there are requests.
func (s *surveyor) run() {
	h := s.host
	for {
		select {
		case <-time.After(linger): // for the requests of other hosts
		case <-h.life.Done():
		}
		h.lock()
		next := s.next
		s.next, s.running = nil, next != nil
		h.unlock()
		if next == nil {
			return
		}
		ctx, cancel := context.WithTimeout(next.ctx, surveyTime)
		q := question{List: true}
		for i := 0; i < len(next.rounds) && next.missing == nil; i++ {
			next.rounds[i], next.missing = h.settler.survey(ctx, next.view, slices.Collect(maps.Keys(next.view.peers)), q, func(status) bool { return true })
			if next.rounds[i][h.self] = h.settler.answer(h.self, q); next.rounds[i][h.self].View != next.view.id {
				next.missing = append(next.missing, h.self)
			}
		}
		cancel()
		close(next.done)
	}
}

// verdict evaluates a finished survey for one host, which checks its own generation.
func (s *survey) verdict(host string, store bool) (v verdict) {
	v.OnlyStores, v.Missing = true, s.missing
	for _, round := range s.rounds {
		for id, answer := range round {
			v.Unsupported = v.Unsupported || !answer.Lists
			v.OnlyStores = v.OnlyStores && hasStore(answer.Instance)
			holds := answer.Holds || answer.Exposed && !store || slices.Contains(answer.Owners, host)
			if holds && id != host && !slices.Contains(v.Holders, id) {
				v.Holders = append(v.Holders, id)
			}
		}
	}
	v.Settled = s.rounds[1] != nil && v.Missing == nil && v.Holders == nil && !v.Unsupported && sameHosts(s.rounds[0], s.rounds[1])
	return v
}

// askSurveyor settles view v through its surveyor. It reports false if the host has to survey by
// itself: the cluster is small or has an older host or an unheard member, a key is busy, or the
// surveyor has no verdict. A slow handoff is no such reason, or a large change would cost O(n^2) calls again.
func (s *settler) askSurveyor(ctx context.Context, v *view) (result verdict, ok bool) {
	h := s.host
	if len(v.peers) < sharedFrom || slices.Contains(slices.Collect(maps.Values(v.peers)), membership.StatusUnheard) {
		return result, false
	}
	for n := range v.ring.Nodes() {
		if !strings.Contains(n.Meta, ".") {
			return result, false
		}
	}
	request, q := surveyRequest{View: v.id, Store: h.store != nil}, question{Store: h.store != nil}
	for b, inconclusive := backoff(0), 0; inconclusive < surveyAttempts; b.wait(ctx, pollMax, nil) {
		var err error
		if result, err = h.station.surveys.call(ctx, v.owner(surveyorKey), h.name, request); err != nil || result.Unsupported {
			break
		} else if result.Settled {
			return result, true
		} else if len(result.Holders) == 0 {
			inconclusive++
		}
		awaited := slices.DeleteFunc(slices.Concat(result.Holders, result.Missing), func(id string) bool { return v.peers[id] == "" })
		answers, missing := s.survey(ctx, v, awaited, q, holdsNothing)
		if missing != nil || slices.ContainsFunc(slices.Collect(maps.Values(answers)), func(a status) bool { return a.Holds }) {
			break
		}
	}
	return result, false
}
