package session

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// A Reason classifies a failed handshake for statistics.
type Reason string

// The values of Reason.
const (
	ReasonAuth      Reason = "auth"      // no accepted cookie verifies it
	ReasonVersion   Reason = "version"   // no version in common
	ReasonMalformed Reason = "malformed" // not a handshake
	ReasonTLS       Reason = "tls"
	ReasonSelf      Reason = "self" // the node dialed itself
	ReasonWrongNode Reason = "wrong node"
	ReasonStatus    Reason = "not admitted"
	ReasonTimeout   Reason = "timeout"
	ReasonRefused   Reason = "refused" // the peer closed the connection without sending anything
	ReasonClosed    Reason = "closed"  // the connection ended during the handshake
	ReasonOther     Reason = "other"
)

// ReasonOf classifies an error of [Initiate] or [Respond]. An error can match several cases, so the specific causes
// come before the general causes. For example, a TLS handshake that times out counts as a timeout.
func ReasonOf(err error) Reason {
	var status *StatusError
	var op *net.OpError
	switch {
	case errors.Is(err, ErrAuth), errors.Is(err, ErrRecord):
		return ReasonAuth
	case errors.Is(err, ErrVersion):
		return ReasonVersion
	case errors.Is(err, ErrMalformed):
		return ReasonMalformed
	case errors.Is(err, ErrSelf):
		return ReasonSelf
	case errors.Is(err, ErrWrongNode):
		return ReasonWrongNode
	case errors.As(err, &status), errors.Is(err, ErrRejected):
		return ReasonStatus
	case errors.Is(err, ErrRefused):
		return ReasonRefused
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return ReasonTimeout
	case errors.Is(err, ErrTLS):
		return ReasonTLS
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.ErrClosedPipe), errors.As(err, &op):
		return ReasonClosed
	}
	return ReasonOther
}

// isUnauthenticated reports whether a peer that failed with err has not proved that it has the cookie.
// Only such failures are rate limited. An authenticated peer has nothing to guess, and is routinely
// rejected when two nodes dial each other.
func isUnauthenticated(err error) bool { return !errors.Is(err, ErrRejected) }

const (
	logEvery    = time.Minute // minimum interval between log records for one address
	accountsMax = 8192        // addresses in each generation of a ledger
)

// A ledger holds a token bucket for each address whose handshakes have failed. An unknown address has
// a full bucket.
//
// Buckets are kept in two generations, which rotate once a minute, or once per refill time if that is
// longer. A bucket that is unused for a whole generation is full again, so it is dropped. The number
// of buckets is bounded: an attacker with more addresses could use a new one for each attempt anyway,
// and is subject to the gate's global limits.
type ledger struct {
	rate, burst float64
	young, old  map[string]*account
	turned      time.Time
}

type account struct {
	tokens   float64
	at       time.Time // when tokens was last updated
	failures int       // since the last log line
	logged   time.Time
}

// allows reports whether an address has a token.
func (l *ledger) allows(from string, now time.Time) bool {
	a := l.find(from, now)
	if a == nil {
		return true
	}
	l.refill(a, now)
	return a.tokens >= 1
}

// fail takes a token from the bucket of an address. It returns the number of failures to log now, or 0
// if that address was logged less than a minute ago or the ledger is full.
func (l *ledger) fail(from string, now time.Time) int {
	a := l.find(from, now)
	if a == nil {
		if len(l.young) >= accountsMax {
			return 0
		}
		a = &account{tokens: l.burst, at: now}
		l.young[from] = a
	}
	l.refill(a, now)
	a.tokens = max(0, a.tokens-1)
	a.failures++
	if !a.logged.IsZero() && now.Sub(a.logged) < logEvery {
		return 0
	}
	n := a.failures
	a.failures, a.logged = 0, now
	return n
}

func (l *ledger) refill(a *account, now time.Time) {
	a.tokens = min(l.burst, a.tokens+l.rate*now.Sub(a.at).Seconds())
	a.at = now
}

// find returns the account of an address, or nil. It rotates the generations when that is due.
func (l *ledger) find(from string, now time.Time) *account {
	refilled := time.Duration(l.burst / l.rate * float64(time.Second))
	if l.young == nil || now.Sub(l.turned) >= max(logEvery, refilled) {
		l.old, l.young, l.turned = l.young, make(map[string]*account), now
	}
	a := l.young[from]
	if a == nil && l.old[from] != nil && len(l.young) < accountsMax {
		a = l.old[from]
		l.young[from] = a
		delete(l.old, from)
	}
	return a
}
