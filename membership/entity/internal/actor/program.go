package actor

import (
	"context"
	"log/slog"
	"runtime/debug"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A Program is the code of a kind, which knows the state's type.
type Program interface {
	// Instantiate returns the typed side of an activation, and registers its methods with a.Server.
	Instantiate(a *Activation) Instance

	// HasAlarms reports whether the kind has any alarm.
	HasAlarms() bool
}

// An Instance holds the decoded state of one activation. Only the entity's goroutine uses it.
type Instance interface {
	// Init runs Kind.Init.
	Init(ctx context.Context) error

	// Decode replaces the state with the value that data encodes, or the zero value if data is
	// empty.
	Decode(data []byte) error

	// Encode appends the encoding of the state, which is never empty.
	Encode(dst []byte) ([]byte, error)

	// IsZero reports whether data is the encoding of the zero state.
	IsZero(data []byte) bool

	// AppendAlarms appends the time of each of the kind's alarms. If exists is false, the key has
	// no state.
	AppendAlarms(dst []store.AlarmTime, exists bool) []store.AlarmTime

	// Document returns the document of an encoded state, which is empty for none, or nil if the
	// kind has no documents.
	Document(encoded []byte) (*store.Document, error)
}

// A Guard contains the panics of a kind's user code. It is safe for concurrent use.
type Guard struct {
	Kind     string
	Log      *slog.Logger // for the other faults of user code
	PanicLog *slog.Logger // limits repeats, and writes even if the node has no Logger

	crashes atomic.Uint64
}

// Do calls fn, which runs user code for key, and returns a panic as an error.
func (g *Guard) Do(key string, fn func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			crash := &genserver.CrashError{Server: protocol.EntityServer(g.Kind, key, ""), Value: v, Stack: debug.Stack()}
			g.PanicLog.Error("entity crashed", "err", crash, "stack", string(crash.Stack))
			g.countCrash()
			err = crash
		}
	}()
	return fn()
}

func (g *Guard) countCrash() { g.crashes.Add(1) }
