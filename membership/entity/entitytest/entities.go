package entitytest

import (
	"context"
	"errors"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/harness"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A Callable is an [entity.Method] or an [entity.View].
type Callable[Req, Rep any] interface {
	Call(ctx context.Context, node *membership.Cluster, key string, req Req) (Rep, error)
}

// Call calls a method or a view, runs until idle, and returns the reply. An error fails the test. To
// examine one, call the method itself with [Env.Node].
func Call[Req, Rep any](e *Env, c Callable[Req, Rep], key string, req Req) Rep {
	e.t.Helper()
	rep, err := c.Call(context.Background(), e.Node(), key, req)
	e.referee.check() // its report has the cause
	if err != nil {
		e.t.Fatalf("entitytest: %v", err)
	}
	e.RunUntilIdle()
	return rep
}

// State runs until idle, and returns the committed state of a key. A key without one has the zero
// state. State does not activate the entity.
func State[S any](e *Env, kind entity.Kind[S], key string) S {
	e.t.Helper()
	program := e.program(kind.Name, key)
	e.RunUntilIdle()
	var state S
	data, _, err := e.store.Load(context.Background(), kind.Name, key)
	if err == nil {
		err = program.Decode(key, data, &state)
	}
	if err != nil {
		e.t.Fatalf("entitytest: state of %s %q: %v", kind.Name, key, err)
	}
	return state
}

// Seed replaces the state of a key, schedules its alarms, and runs until idle. An alarm that is
// already due has run when Seed returns.
func Seed[S any](e *Env, kind entity.Kind[S], key string, state S) {
	e.t.Helper()
	data, err := e.program(kind.Name, key).Encode(&state)
	if err != nil {
		e.t.Fatalf("entitytest: seed %s %q: %v", kind.Name, key, err)
	}
	e.seed(kind.Name, key, data)
}

// SeedOld is like [Seed] for a state of another type, as an earlier release has saved it. Use it to
// test Kind.Upgrade.
func SeedOld[S any](e *Env, kind entity.Kind[S], key string, old any) {
	e.t.Helper()
	data, err := wire.AppendStrict(nil, old, nil)
	if err != nil {
		e.t.Fatalf("entitytest: seed %s %q: %v", kind.Name, key, err)
	}
	e.seed(kind.Name, key, data)
}

func (e *Env) seed(kind, key string, state []byte) {
	e.t.Helper()
	program := e.program(kind, key)
	doc, err := program.DocumentOf(key, state)
	if errors.Is(err, entity.ErrDocument) { // a test may seed an unreadable state on purpose
		e.t.Fatalf("entitytest: seed %s %q: %v", kind, key, err)
	}
	e.RunUntilIdle()
	e.referee.beginStep()

	// An active entity would run its next handler on the old state, and then find a conflict.
	restart := func() {}
	if e.cluster == nil && e.isActive(kind) {
		restart = e.stopHosts()
	}
	if err := e.store.replace(kind, key, state, program.AlarmOf(key, string(state)), doc); err != nil {
		e.t.Fatalf("entitytest: seed %s %q: %v", kind, key, err)
	}
	restart()
	e.RunUntilIdle()
}

// isActive reports whether any entity of a kind is active.
func (e *Env) isActive(kind string) bool {
	for _, h := range e.running() {
		if h.Kind == kind && h.public.Stats().Active > 0 {
			return true
		}
	}
	return false
}

// program returns the code of a kind. It fails the test if the Env lacks the kind, or key is invalid.
func (e *Env) program(kind, key string) harness.Host {
	e.t.Helper()
	program, ok := e.programs[kind]
	if !ok {
		e.t.Fatalf("entitytest: the kind %q was not passed to Start", kind)
	}
	if err := entity.CheckKey(key); err != nil {
		e.t.Fatalf("entitytest: %v", err)
	}
	return program
}

// A Message is a call of [entity.Method.Send] whose transaction has committed.
type Message[Req any] struct {
	// FromKind and FromKey identify the sender.
	FromKind, FromKey string

	// Key is the key of the receiver.
	Key string

	// Request is the argument of the method.
	Request Req
}

// Sent runs until idle, and returns all messages that have been sent to a method, in the order of
// their commits. The Env need not have the method's kind, so a test can check a sender alone. A delayed
// message is listed before its time.
func Sent[Req, Rep any](e *Env, m entity.Method[Req, Rep]) []Message[Req] {
	e.t.Helper()
	e.RunUntilIdle()
	var messages []Message[Req]
	for _, sent := range e.store.sentTo(method{m.Kind, m.Name}) {
		req, err := protocol.Decode[Req](requestOf(sent.Body), true)
		if err != nil {
			e.t.Fatalf("entitytest: message to %s: %v", describe(m.Kind, m.Name, sent.Key), err)
		}
		messages = append(messages, Message[Req]{sent.fromKind, sent.fromKey, sent.Key, req})
	}
	return messages
}

// requestOf returns the encoded request in the body of a message.
func requestOf(body []byte) []byte {
	var b protocol.MessageBody
	_ = wire.Unmarshal(body, &b) // Method.Send has encoded it
	return b.Argument()
}
