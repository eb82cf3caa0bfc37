package entity

import (
	"context"
	"fmt"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"reflect"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/actor"
	"github.com/clusterluck/clusterluck/membership/entity/internal/harness"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// This file applies the hooks of package entitytest. Other hosts run none of it.

// startHarnessed starts a host whose handlers pass through hooks.
func startHarnessed[S any](ctx context.Context, c *membership.Cluster, k Kind[S], hooks *harness.Hooks) (*Host, error) {
	if hooks.Describe != nil {
		hooks.Describe(k.types())
		return nil, k.validateHandlers()
	}
	p := &harnessed[S]{hooks: hooks, stored: k.Store != nil}
	k.Store = hooks.Store.(Store)
	k.DormantAfterCall = k.DormantAfterCall || hooks.Strict
	k.Handlers = slices.Clone(k.Handlers)
	for i, h := range k.Handlers {
		if h.run != nil { // otherwise start reports the handler
			k.Handlers[i].run = p.intercept(h)
		}
	}
	var deliveryTimeout time.Duration
	adjust := func(o *options) {
		o.deliveryFailed = hooks.Failed
		if hooks.Strict { // both runs of a handler share one limit
			o.timeout = min(2*o.timeout, protocol.MaxTimeout)
			o.deliveryTimeout *= 2
		}
		deliveryTimeout = o.deliveryTimeout
	}
	h, err := start(ctx, c, k, adjust, func(plain *program[S]) code {
		p.program = plain
		return p
	})
	if err != nil {
		return nil, err
	}
	hooks.Started(harness.Host{
		Kind:       k.Name,
		Stored:     p.stored,
		Timeout:    deliveryTimeout,
		MaxRate:    k.MaxRate,
		Paused:     h.pause.Paused,
		Delivering: h.outbox.Delivering,
		Attended: func() bool {
			mayHaveTimers := k.Init != nil && len(k.Pinned)+h.table.Stats().Active > 0
			return mayHaveTimers || h.pool.Watched()
		},
		Encode:   p.encodeAny,
		Decode:   p.decodeAny,
		AlarmOf:  func(key, encoded string) store.AlarmTime { return p.AlarmOf(key, encoded, "") },
		AlarmDue: p.alarmDue,

		DocumentOf: p.DocumentOf,
	})
	return h, nil
}

// types returns the types that k encodes.
func (k *Kind[S]) types() harness.Types {
	types := harness.Types{Kind: k.Name, State: reflect.TypeFor[S](), DropsUnknown: k.dropsUnknownFields()}
	for _, h := range k.Handlers {
		if h.isAlarm() {
			types.Alarms = append(types.Alarms, func(state any) time.Time { return h.when(state.(*S)) })
		} else {
			view := h.prefix == protocol.ViewPrefix
			types.Handlers = append(types.Handlers, harness.Signature{Name: h.name, View: view, Request: h.request, Reply: h.reply})
		}
	}
	if k.Upgrade != nil {
		types.Upgrades = k.upgradeTypes()
	}
	return types
}

// upgradeTypes returns the types that k.Upgrade tries on a state that fits none of them.
func (k *Kind[S]) upgradeTypes() (tried []reflect.Type) {
	defer func() { _ = recover() }() // a host also treats a panic as a refusal
	_, _ = k.Upgrade("entitytest", func(old any) error {
		tried = append(tried, reflect.TypeOf(old).Elem())
		return ErrBadState
	})
	return tried
}

// A harnessed is a program that reports to hooks.
type harnessed[S any] struct {
	*program[S]
	hooks  *harness.Hooks
	stored bool // the kind has a Store of its own
}

// Instantiate implements actor.Program.
func (p *harnessed[S]) Instantiate(a *actor.Activation) actor.Instance {
	in := p.program.Instantiate(a)
	if !p.hooks.Strict {
		return in
	}
	return checkedInstance[S]{in.(*instance[S]), p.hooks}
}

// intercept returns a function that runs h through the hooks.
func (p *harnessed[S]) intercept(h Handler[S]) runFunc[S] {
	return func(tx *Tx[S], request []byte) (effects actor.Effects, err error) {
		err = p.hooks.Run(harness.Run{
			Context: tx.t.ctx, Kind: p.kind.Name, Key: tx.Key(), Name: h.name,
			View:     h.prefix == protocol.ViewPrefix,
			Delivery: h.isAlarm() || tx.t.delivery != nil,
			Trial:    func() harness.Outcome { return p.trial(h, tx, request) },
			Real: func() harness.Outcome {
				var err error
				effects, err = h.run(tx, request)
				return p.outcome(tx, effects, err)
			},
		})
		if err == nil {
			err = p.checkModes(tx.t.sent)
		}
		return effects, err
	}
}

// checkModes refuses the messages that checkReceivers would refuse if the kinds had kept their own modes.
func (p *harnessed[S]) checkModes(sent *outgoing) error {
	if !p.stored || sent == nil {
		return nil
	}
	for _, m := range sent.messages {
		if p.hooks.InMemory(m.Kind) {
			return cannotSend(m, errReceiverInMemory)
		}
	}
	return nil
}

// trial runs h in a copy of tx, as a host does whose commit then fails.
func (p *harnessed[S]) trial(h Handler[S], tx *Tx[S], request []byte) harness.Outcome {
	// Generate the ID before tx is copied, so that both runs see the same one.
	tx.ID()
	copied := &Tx[S]{State: new(S), t: tx.t}
	defer func() { copied.t.ended = true }()
	data, err := p.encode(nil, tx.State)
	if err == nil {
		err = p.kind.decode(tx.Key(), data, copied.State)
	}
	if err != nil {
		return harness.Outcome{Err: err}
	}
	effects, err := h.run(copied, request)
	return p.outcome(copied, effects, err)
}

func (p *harnessed[S]) outcome(tx *Tx[S], effects actor.Effects, err error) harness.Outcome {
	o := harness.Outcome{Err: err}
	if err != nil || !p.hooks.Strict {
		return o
	}
	if tx.t.sent != nil {
		o.Messages = tx.t.sent.messages
	}
	if len(effects.Result) > 0 && effects.Result[0] == protocol.ResultReply {
		o.Reply = effects.Result[1:]
	}
	if !tx.t.deleted {
		o.State, _ = wire.AppendBody(nil, tx.State, nil) // the pipeline reports a failure
	}
	return o
}

func (p *harnessed[S]) alarmDue(key string, data []byte) bool {
	var at time.Time
	_ = p.guard.Do(key, func() error { // the alarm's delivery reports a failure
		var state S
		err := p.kind.decode(key, data, &state)
		if err == nil {
			_, at = p.earliestAlarm(key, &state, len(data) > 0)
		}
		return err
	})
	return !at.IsZero() && !at.After(time.Now())
}

func (p *harnessed[S]) encodeAny(state any) ([]byte, error) {
	s, ok := state.(*S)
	if !ok {
		return nil, fmt.Errorf("got a %T, want a %T", state, s)
	}
	return p.encode(nil, s)
}

func (p *harnessed[S]) decodeAny(key string, data []byte, state any) error {
	s, ok := state.(*S)
	if !ok {
		return fmt.Errorf("got a %T, want a %T", state, s)
	}
	return p.kind.decode(key, data, s)
}

// A checkedInstance shows the hooks what its state looks like after dormancy.
type checkedInstance[S any] struct {
	*instance[S]
	hooks *harness.Hooks
}

func (in checkedInstance[S]) Encode(dst []byte) ([]byte, error) {
	data, err := in.instance.Encode(dst)
	if err != nil {
		return nil, err
	}
	kind, key := &in.program.kind, in.activation.Key()
	var decoded S
	if err := kind.decode(key, data[len(dst):], &decoded); err != nil {
		return nil, err
	}
	return data, in.hooks.Encoded(kind.Name, key, &in.state, &decoded)
}
