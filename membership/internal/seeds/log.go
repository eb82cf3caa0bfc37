package seeds

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	// A seed's rejections are logged as a warning once they have lasted this long, before and after the
	// node has joined. A seed that shuts down rejects a few attempts too, for longer behind a proxy.
	rejectionGraceAlone  = time.Second
	rejectionGraceJoined = time.Minute

	// rejectionRepeat is the least time between two warnings about one address.
	rejectionRepeat = time.Minute

	// rejectionExpiry ends the series of an address that is no longer dialed. It spans several lookups.
	rejectionExpiry = 5 * discovery.DefaultPauseLater
)

// A rejection is a series of attempts at one address that were all rejected.
type rejection struct {
	since, last time.Time
	warned      time.Time // zero before the first warning
}

// logLookupError logs the failure of a lookup.
func (s *seeker) logLookupError(ctx context.Context, err error) {
	level := slog.LevelWarn
	if errors.Is(err, discovery.ErrNoneYet) {
		level = slog.LevelDebug
	}
	s.log.Log(ctx, level, "seed lookup failed", "err", err)
}

// logOwnAlias logs once that a seed has led only to this node. That is normal for the first node of a cluster,
// but a load balancer that always does so makes each node a cluster of its own.
func (s *seeker) logOwnAlias() {
	s.mu.Lock()
	addr := s.machine.OwnAlias(time.Now())
	s.mu.Unlock()

	if addr != "" && !s.loggedOwnAlias {
		s.loggedOwnAlias = true
		s.log.Info("seed leads only to this node; a load balancer must lead to the other nodes too", "addr", addr)
	}
}

// logResult logs the outcome of an attempt to join through a seed. A rejection is a warning only if trackRejection
// finds that it has lasted.
func (s *seeker) logResult(ctx context.Context, r seedResult) {
	alone := s.node.Alone()
	warn := s.trackRejection(r, alone)
	if warn {
		s.warned.Store(true) // the node then omits its general warning that it has not joined
	}

	switch err := r.err; {
	case errors.Is(err, ErrKnown): // the seed is already a live member, so the meeting was skipped
	case errors.Is(err, transport.ErrSelf):
		s.log.Debug("seed leads to this node", "addr", r.Addr)
	case errors.Is(err, effect.ErrStray):
		s.log.Warn("this node was evicted from its seed's cluster, or removed, and leaves the separate one that it has formed; meet the seed to add it again", "addr", r.Addr)
	case warn && errors.Is(err, effect.ErrRemoved):
		s.log.Warn("this node and its seed remain separate, because one was removed from the other's ring; meet the seed to join them", "addr", r.Addr)
	case errors.Is(err, effect.ErrRemoved) && !alone:
		s.log.Info("not joining seed: one of the two nodes was removed from the other's ring", "addr", r.Addr)
	case warn && errors.Is(err, effect.ErrOut):
		s.log.Warn("seed is no longer in the ring; meet it, or change the seeds", "addr", r.Addr)
	case warn && errors.Is(err, transport.ErrRefused):
		s.log.Warn("seed rejected this node; check that the cookie matches, the node ID is unique, and any proxy can reach the seed", "err", err)
	case warn:
		// The seed sent a reason, which requires a completed handshake, so the cookie matches.
		s.log.Warn("seed rejected this node", "err", err)
	case err != nil:
		level := slog.LevelInfo
		noHandshake := r.id == ""
		if noHandshake && !alone && s.Reached() {
			level = slog.LevelDebug // a dead seed is routine once the node has joined
		}
		s.log.Log(ctx, level, "failed to join through seed", "err", err)
	case !alone: // a node that is still standalone has not joined, even if the attempt had no error
		s.log.Info("joined through seed", "addr", r.Addr)
	}
}

// trackRejection records whether an attempt was rejected, and reports whether a warning is due. A warning is due if the
// address has rejected this node for longer than a restart would explain, and no warning about it was logged recently.
func (s *seeker) trackRejection(r seedResult, alone bool) bool {
	// A series of rejections ends with any outcome other than the following three.
	inHandshake := errors.Is(r.err, transport.ErrRefused) || errors.As(r.err, new(*transport.StatusError))
	inMeeting := errors.Is(r.err, effect.ErrOtherRing) || errors.Is(r.err, effect.ErrFull) || errors.Is(r.err, effect.ErrOut)

	// A removal counts only if this node is in a ring. The seed's cluster and this node's may then serve the same keys.
	separate := errors.Is(r.err, effect.ErrRemoved) && !alone
	if !inHandshake && !inMeeting && !separate {
		delete(s.rejected, r.Addr)
		return false
	}

	series := s.rejected[r.Addr]
	if series == nil {
		series = &rejection{since: time.Now()}
		s.rejected[r.Addr] = series
	}
	series.last = time.Now()

	grace := rejectionGraceJoined
	if alone {
		grace = rejectionGraceAlone
	}
	if time.Since(series.since) < grace || time.Since(series.warned) < rejectionRepeat {
		return false
	}
	series.warned = time.Now()
	return true
}

// expireRejections forgets the addresses that are no longer dialed.
func (s *seeker) expireRejections() {
	maps.DeleteFunc(s.rejected, func(_ string, r *rejection) bool { return time.Since(r.last) > rejectionExpiry })
}
