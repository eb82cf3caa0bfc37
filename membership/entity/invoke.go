package entity

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// invokeTimeout limits a call whose context has no deadline, and the handler of a message or an alarm.
	invokeTimeout = time.Minute

	// abandonAfter is how long an attempt runs before a change of its key's owner ends it.
	abandonAfter = 250 * time.Millisecond
)

// A target is a method, a view or the alarm of a kind, as one node calls it.
type target struct {
	client  *Client
	event   string
	policy  policy
	invalid error // the fault in the name, if any
}

// A policy says which failures of an attempt are followed by another.
type policy int

const (
	idempotent  policy = iota // all that can pass
	exactlyOnce               // those too, but an attempt in doubt only if the host keeps receipts
	untilRun                  // only those in which no handler ran
)

// A [Method] is only a name, but its calls share routes and a client ID. These maps hold them
// for each running node that has called one.
var (
	targets sync.Map // from targetName to *target
	clients sync.Map // from a targetName with only a node and a kind to *Client
)

type targetName struct {
	node               *membership.Cluster
	kind, name, prefix string
}

// targetOf returns the target of a method or a view, or with an empty prefix of the kind's alarm.
func targetOf(c *membership.Cluster, kind, name, prefix string) *target {
	if t, ok := targets.Load(targetName{c, kind, name, prefix}); ok {
		return t.(*target)
	}
	client, _ := clients.LoadOrStore(targetName{node: c, kind: kind}, NewClient(context.Background(), c, kind))
	t := &target{client: client.(*Client), event: prefix + name, invalid: checkName("method or view", name)}
	switch prefix {
	case methodPrefix:
		t.policy = exactlyOnce
	case "":
		t.event, t.invalid = alarmEvent, nil
	}
	if _, known := targets.LoadOrStore(targetName{c, kind, name, prefix}, t); !known {
		go func() {
			<-c.Kernel().Done()
			targets.Delete(targetName{c, kind, name, prefix})
			clients.Delete(targetName{node: c, kind: kind})
		}()
	}
	return t
}

// invoke implements Method.Call and View.Call.
func invoke[Req, Rep any](ctx context.Context, t *target, key string, req Req) (rep Rep, err error) {
	inv, err := newInvocation(t, key, req)
	if err != nil {
		return rep, err
	}
	r, err := t.call(ctx, key, inv, t.policy)
	if err != nil {
		return rep, err
	}
	if rep, err = replyOf[Rep](r); err != nil {
		return rep, t.failure(key, err)
	}
	return rep, nil
}

func newInvocation[Req any](t *target, key string, req Req) (inv invocation, err error) {
	if inv.Request, err = encode(t.client.cluster, nil, req); err != nil {
		return inv, t.client.undelivered(key, t.event, fmt.Errorf("%w: %w", transport.ErrBadRequest, err))
	}
	return inv, nil
}

// failure returns the error of a call that reached, or may have reached, its entity.
func (t *target) failure(key string, cause error) error {
	return &genserver.RequestError{Ref: serverName(t.client.kind, key, ""), Event: t.event, Err: cause}
}

// call makes the attempts of one call, inside the node's interceptors.
func (t *target) call(ctx context.Context, key string, inv invocation, p policy) (result, error) {
	c := t.client
	err := cmp.Or(t.invalid, c.check(key))
	if err == nil && p == exactlyOnce && ctx.Value(txKey{}) != nil {
		err = ErrInTransaction
	}
	if err != nil {
		return nil, c.undelivered(key, t.event, err)
	}
	if c.intercepts {
		return t.intercept(ctx, key, inv, p)
	}
	return t.attempts(ctx, key, inv, p)
}

func (t *target) intercept(ctx context.Context, key string, inv invocation, p policy) (result, error) {
	return intercept(ctx, t.client, key, t.event, func(ctx context.Context) (result, error) { return t.attempts(ctx, key, inv, p) })
}

// attempts repeats a call as its policy allows.
func (t *target) attempts(ctx context.Context, key string, inv invocation, p policy) (result, error) {
	c := t.client
	s := series{target: t, key: key, policy: p, inv: inv}
	defer s.close()
	to, active := c.current().route(key)
	for b, tries := backoff(0), 0; ; tries++ {
		var err error
		if ctx.Err() != nil {
			return nil, s.giveUp(ctx, c.undelivered(key, t.event, contextError(ctx)))
		} else if !active {
			to, err = c.activateWithin(ctx, key, t.event)
		}
		var r result
		if err == nil {
			if r, err = s.attempt(ctx, to); err == nil {
				return r, nil
			}
		}
		if own := handlerError(err); own != nil {
			return nil, t.failure(key, own)
		}
		again, err := s.judge(ctx, err)
		if s.limit.IsZero() {
			s.limit = time.Now().Add(invokeTimeout)
		}
		if _, bounded := ctx.Deadline(); !again || !bounded && time.Now().After(s.limit) || tries > 0 && !b.wait(ctx, pollMax, nil) || ctx.Err() != nil {
			return nil, s.giveUp(ctx, err)
		}
		to, active = c.current().route(key)
		active = active && !transport.NotDelivered(err) && !errors.Is(err, errRetry)
	}
}

// A series is the attempts of one call.
type series struct {
	*target
	key      string
	policy   policy
	inv      invocation
	receipts bool      // the last attempt could be repeated safely
	limit    time.Time // without a deadline, no attempt begins later
}

func (s *series) attempt(ctx context.Context, to route) (result, error) {
	c, inv := s.client, s.inv
	if s.receipts = s.policy == exactlyOnce && to.stored; s.receipts {
		if s.inv.Seq == 0 {
			s.inv.Began = time.Now().UnixMicro()
		}
		c.open.attempt(s.key, &s.inv)
		inv = s.inv
	} else if inv.Client = 0; inv.Doubt {
		return nil, c.undelivered(s.key, s.event, fmt.Errorf("%w: host %s has no Store", ErrConfig, to.id))
	}
	if to.suffix != "" && (s.receipts || s.policy != exactlyOnce) {
		var stop func()
		ctx, stop = c.whileOwner(ctx, s.key, to.id, abandonAfter)
		defer stop()
	}
	return attempt[[]byte](ctx, c, s.key, to.suffix, s.event, inv)
}

// judge reports whether another attempt should follow one that failed with err. It returns the
// error for the caller if none does.
func (s *series) judge(ctx context.Context, err error) (again bool, _ error) {
	switch undelivered := transport.NotDelivered(err); {
	case retryable(err):
		return true, s.client.undelivered(s.key, s.event, fmt.Errorf("%w: %v", transport.ErrTimeout, errors.Unwrap(err)))
	case undelivered:
		_, bounded := ctx.Deadline() // otherwise only the attempt would have missed its deadline
		return !bounded && errors.Is(err, errShed) || errors.Is(err, transport.ErrTimeout) || errors.Is(err, ErrStore) || errors.Is(err, ErrConflict) ||
			s.inv.Doubt && errors.Is(err, transport.ErrOverload), err
	case errors.Is(err, errExpired):
		if remote, ok := errors.AsType[*genserver.Error](err); ok && len(remote.Data) == 8 {
			s.inv.Began = max(s.inv.Began, int64(binary.BigEndian.Uint64(remote.Data)))
		}
		return !s.inv.Doubt, err
	case errors.Is(err, transport.ErrBadRequest):
		detail := errors.Unwrap(err).Error()
		if remote, ok := errors.AsType[*genserver.Error](err); ok {
			detail = remote.Text
		}
		detail = strings.TrimPrefix(detail, transport.ErrBadRequest.Error()+": ")
		return false, s.client.undelivered(s.key, s.event, fmt.Errorf("%w: %s", transport.ErrBadRequest, detail))
	case errors.Is(err, ErrBadState), errors.Is(err, errOtherStore):
		return false, err
	case errors.Is(err, ErrConflict), errors.Is(err, ErrStore):
		return s.policy != untilRun, err
	}
	s.inv.Doubt = s.policy != idempotent
	return s.policy == idempotent || s.receipts, err
}

// giveUp returns the error of a call whose last attempt failed with err. Once an attempt is in
// doubt, only a receipt settles the call.
func (s *series) giveUp(ctx context.Context, err error) error {
	if !s.inv.Doubt {
		return err
	} else if ctx.Err() != nil {
		err = contextError(ctx)
	}
	// Any other cause could suggest that the call had no effect.
	for _, cause := range []error{transport.ErrTimeout, transport.ErrCanceled, transport.ErrNodeDown, transport.ErrStopped} {
		if errors.Is(err, cause) {
			return s.failure(s.key, fmt.Errorf("%w: %w", ErrUnknownOutcome, cause))
		}
	}
	return s.failure(s.key, fmt.Errorf("%w: %v", ErrUnknownOutcome, errors.Unwrap(err)))
}

func (s *series) close() {
	if s.inv.Seq != 0 {
		s.client.open.close(s.key, s.inv.Seq)
	}
}

// contextError returns the error of a call whose context is done.
func contextError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return transport.ErrTimeout
	}
	return transport.ErrCanceled
}

// openCalls numbers the calls of a client, and tracks those that are still making attempts.
type openCalls struct {
	mu          sync.Mutex
	client, seq uint64
	byKey       map[string][]uint64 // ascending
}

// attempt opens the call of inv if this is its first attempt, and sets its floor.
func (o *openCalls) attempt(key string, inv *invocation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byKey == nil {
		o.client, o.byKey = rand.Uint64()|1, make(map[string][]uint64)
	}
	if inv.Seq == 0 {
		o.seq++
		inv.Client, inv.Seq = o.client, o.seq
		o.byKey[key] = append(o.byKey[key], o.seq)
	}
	inv.Floor = o.byKey[key][0]
}

func (o *openCalls) close(key string, seq uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch open := o.byKey[key]; {
	case len(open) == 1:
		delete(o.byKey, key)
	case open[0] == seq:
		o.byKey[key] = open[1:]
	default:
		i, _ := slices.BinarySearch(open, seq)
		o.byKey[key] = slices.Delete(open, i, i+1)
	}
}
