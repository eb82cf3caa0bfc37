// Package harness connects package entitytest to the hosts that it starts. The [Hooks] travel in
// the context of entity.Start, so they are not part of any exported API. A host without hooks runs none of
// their code.
//
// Handlers read the fake clock of a synctest bubble, which can only advance by running every timer on the
// way. To skip idle time, the kit therefore closes the hosts and suspends the node, and starts the hosts
// again before the next row of the queue is due. A new periodic timer must end with its host, or wait at
// the node's gate. TestCostDependsOnAlarmsAndNotOnTime fails otherwise.
package harness

import (
	"context"
	"reflect"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Hooks change and observe one host. Its functions are called from any goroutine.
type Hooks struct {
	// Describe, if not nil, receives the kind's types. Then entity.Start returns no host, and uses
	// neither its node nor the other hooks.
	Describe func(Types)

	// Store is an entity.Store that replaces the kind's.
	Store any

	// InMemory reports whether a kind runs, and has no Store of its own.
	InMemory func(kind string) bool

	// Strict sets Kind.DormantAfterCall, doubles the time limit of handlers, and enables the call
	// of Encoded.
	Strict bool

	// Run runs a method, a view or an alarm, and returns its error.
	Run func(Run) error

	// Encoded receives a pointer to each state that has been encoded, and one to the decoded copy.
	// An error rolls the update back.
	Encoded func(kind, key string, state, decoded any) error

	// Failed reports a failed attempt to deliver a message or an alarm.
	Failed func(m store.Message, err error)

	// Started receives the host, before entity.Start returns.
	Started func(Host)
}

// Types lists the types that a kind encodes.
type Types struct {
	Kind     string
	State    reflect.Type
	Upgrades []reflect.Type // those that Kind.Upgrade tries to decode
	Handlers []Signature
	Alarms   []func(state any) time.Time // each takes a pointer to a State
}

// A Signature describes a method or a view.
type Signature struct {
	Name           string
	View           bool
	Request, Reply reflect.Type
}

// A Run is one invocation of a handler.
type Run struct {
	Context context.Context // of the attempt

	Kind, Key string
	Name      string // empty for an alarm
	View      bool
	Delivery  bool // of a message or an alarm

	// Trial runs the handler on a copy of the state, and Real in the invocation's own transaction.
	// Trial must be called first, if at all.
	Trial, Real func() Outcome
}

// An Outcome is everything that a handler has done inside its transaction. The state and the
// reply are set only if Hooks.Strict is.
type Outcome struct {
	Err      error
	State    []byte // empty after a deletion
	Reply    []byte
	Messages []store.Message
}

// A Host gives access to the parts of a running host.
type Host struct {
	Kind string

	// Timeout limits the handler of a message or an alarm.
	Timeout time.Duration

	// Stored reports whether the kind has a Store of its own.
	Stored bool

	// MaxRate is Kind.MaxRate.
	MaxRate float64

	// Paused reports whether an operator has paused the kind.
	Paused func() bool

	// Delivering reports whether the host holds a message or an alarm.
	Delivering func() bool

	// Attended reports whether closing the host would interrupt a watch, or the timers of
	// Kind.Init.
	Attended func() bool

	// Encode and Decode convert between a pointer to a state and its stored form.
	Encode func(state any) ([]byte, error)
	Decode func(key string, data []byte, state any) error

	// DocumentOf returns the document of an encoded state, or nil if the kind has no documents.
	DocumentOf func(key string, encoded []byte) (*store.Document, error)

	// AlarmOf returns the earliest alarm of an encoded state.
	AlarmOf func(key, encoded string) store.AlarmTime

	// AlarmDue reports whether that alarm is due by its exact time, which AlarmOf rounds up.
	AlarmDue func(key string, data []byte) bool
}

type key struct{}

// NewContext returns a context that makes entity.Start use h.
func NewContext(ctx context.Context, h *Hooks) context.Context {
	return context.WithValue(ctx, key{}, h)
}

// FromContext returns the hooks of ctx, or nil.
func FromContext(ctx context.Context) *Hooks {
	h, _ := ctx.Value(key{}).(*Hooks)
	return h
}
