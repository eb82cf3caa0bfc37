package observe

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/transport"
)

// The package documentation repeats these limits.
const (
	maxServers    = 100
	maxEvents     = 32 // per server
	maxCodes      = 32
	maxReasons    = 100
	maxKinds      = 100 // of entities
	maxPools      = 100
	maxLabelBytes = 255
)

// other replaces the values that exceed a limit. OpenTelemetry uses the same word.
const other = "_OTHER"

// A labelSet is the bounded set of values of one label. Looking up a value that is in the
// set, or any value once the set is full, takes no lock. The zero value is empty.
type labelSet struct {
	values sync.Map // string to *labelValue
	len    atomic.Int64
	mu     sync.Mutex // held to add a value
}

// A labelValue is a member of a labelSet.
type labelValue struct {
	text   string
	events labelSet // if text names a server
}

// admit returns text if it is in the set or can be added to it, and otherwise other.
func (s *labelSet) admit(text string, limit int64) string {
	if v := s.find(text, limit); v != nil {
		return v.text
	}
	return other
}

// admitRequest returns the server and event labels of r, from a set of servers.
func (s *labelSet) admitRequest(r transport.RequestInfo) (server, event string) {
	v := s.find(r.Label, maxServers)
	if v == nil {
		return other, other
	}
	return v.text, v.events.admit(r.Event, maxEvents)
}

// find returns the member for text, adding it if possible, or nil.
func (s *labelSet) find(text string, limit int64) *labelValue {
	full := s.len.Load() >= limit // read first: the last member may be added at any time
	if v, ok := s.values.Load(text); ok {
		return v.(*labelValue)
	}
	if full || len(text) > maxLabelBytes || !utf8.ValidString(text) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := s.values.Load(text); ok {
		return v.(*labelValue)
	}
	if s.len.Load() >= limit {
		return nil
	}
	v := &labelValue{text: strings.Clone(text)} // text may be part of a large string
	s.values.Store(v.text, v)
	s.len.Add(1)
	return v
}

// admitCode returns the label of a request's result, from a set of application codes.
// It is "ok" for nil, and "error" for an error that has no code.
func (s *labelSet) admitCode(err error) string {
	if err == nil {
		return "ok"
	}
	switch code := strings.TrimPrefix(errorCode(err), transport.CodeOfHandler); {
	case code == "" || code == "ok": // a failure must not count as a success
		return "error"
	case transport.KnownCode(code):
		return code
	default:
		return s.admit(code, maxCodes)
	}
}

// redirected reports whether an entity that is stopping or moving has sent a call back to
// its client, which tries again. No handler ran, and the call has not failed.
func redirected(err error) bool { return err != nil && errorCode(err) == "entity-retry" }

// routine reports whether an error is part of normal operation, so that a span should not fail.
func routine(r transport.RequestInfo, err error) bool {
	// A host of entities asks every member for its status, including those that do not host the kind.
	toHost := strings.HasPrefix(r.Server, "$") && (strings.HasSuffix(r.Server, ":host") || r.Server == "$entities:node")
	return redirected(err) || r.LongPoll && callerGaveUp(err) || toHost && errors.Is(err, transport.ErrNoServer)
}

// callerGaveUp reports whether a call ended because its context did.
func callerGaveUp(err error) bool {
	code := errorCode(err)
	return code == errorCode(transport.ErrCanceled) || code == errorCode(transport.ErrTimeout)
}

// errorCode returns the code that err has on the wire, or "" if it has none.
func errorCode(err error) string {
	var remote *transport.RemoteError
	var coded interface{ Code() string }
	switch {
	case errors.As(err, &remote) && remote != nil:
		return remote.Code
	case errors.As(err, &coded):
		return coded.Code()
	case errors.Is(err, context.DeadlineExceeded):
		return errorCode(transport.ErrTimeout)
	case errors.Is(err, context.Canceled):
		return errorCode(transport.ErrCanceled)
	}
	return ""
}
