package entity

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// JSON is a state or a request for an [Admin], as the command clusterluck prints it. The host converts it
// with wire.FromJSON and the type that the kind expects, so byte strings are in base64, and the keys of a
// map are strings whatever their type.
type JSON []byte

// CBOR is a state or a request for an [Admin] that is encoded already, as in a [Snapshot] or an [Entry].
// A state is stored byte for byte.
type CBOR []byte

// An Edit is a state for an [Admin] that was printed as JSON, and then edited. Its untouched parts keep
// their encoding, even where the kind's type does not determine it, as inside an interface.
type Edit struct {
	// Base is the state that was printed.
	Base CBOR

	// JSON is the whole new state.
	JSON JSON
}

// encodeInput returns a state or a request encoded, or as JSON, or both for an [Edit].
func encodeInput(v any) (encoded, json []byte, err error) {
	switch v := v.(type) {
	case CBOR:
		return v, nil, nil
	case Edit:
		_, json, err = encodeInput(v.JSON)
		return v.Base, json, err
	case JSON:
		if len(v) == 0 {
			return nil, nil, errors.New("the JSON is empty")
		}
		return nil, v, nil
	}
	encoded, err = wire.AppendStrict(nil, v, nil)
	return encoded, nil, err
}

// Set replaces or creates the state of a key, and schedules the alarm of the new state. It works even if
// the old state cannot be decoded. It keeps the key's receipts and the messages to it, and its version grows.
//
// Set stops the key's entity after its running handler, which it kills after 3 seconds. Calls wait
// meanwhile, and then start the entity with the new state. Set itself runs no handler, nor Kind.Init.
//
// If the kind cannot read the new state, the error wraps [ErrBadState] or [ErrStateTooLarge], and
// nothing has changed. After [ErrUnknownOutcome] or a lost reply of Node, the state may have been written.
func (a Admin) Set(ctx context.Context, kind, key string, state any) error {
	results, err := a.write(ctx, admin.Request{Kind: kind, Overwrite: true, Single: true}, []Item[any]{{key, state}})
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return fmt.Errorf("entity: set key %q: %w", key, err)
	}
	return nil
}

// Delete deletes the state of a key and its alarm, and reports whether it had a state. It otherwise works
// as [Admin.Set] does. A later call or message starts the key again from the zero state. The key keeps
// its request IDs without their replies; see also [Admin.Erase]. In memory mode,
// the error wraps [ErrIncomplete] if the key has no state and its previous owner is down.
func (a Admin) Delete(ctx context.Context, kind, key string) (found bool, err error) {
	r, err := a.do(ctx, admin.DeleteEvent, admin.Request{Kind: kind, Key: []byte(key)})
	return r.Found, err
}

// Erase is like [Admin.Delete], and also removes the key's other data: the waiting, delayed and parked messages to
// it, their errors and those of its alarms, and its kept replies. No handler that is running can bring the key back.
// Erase reports whether there was a state or a message. After an error, repeat it. It stops messages from starting
// as [Admin.DropMessages] does. If no host of the kind is in reach, it works as [StoreAdmin.Erase] does.
//
// The key's name stays in the store until [Admin.Purge], and so do hashes of its request IDs until they expire. Erase
// does not reach the messages that the key has sent to others, and a later call or message creates it again. To find
// all messages, it needs a [QueueEditor].
func (a Admin) Erase(ctx context.Context, kind, key string) (found bool, err error) {
	r, err := a.do(ctx, admin.EraseEvent, admin.Request{Kind: kind, Key: []byte(key)})
	return r.Count > 0, err
}

// ImportOptions customizes [Admin.Import]. The zero value overwrites nothing.
type ImportOptions struct {
	// Overwrite replaces the states that exist. The default is to keep them.
	Overwrite bool
}

// Imported is the result of [Admin.Import] for one key.
type Imported struct {
	// Written reports whether the state was written. If it is false and Err is nil, the key had
	// that state already.
	Written bool

	// Err wraps [ErrExists] if the key has kept another state. It wraps [ErrBadState],
	// [ErrStateTooLarge] or [ErrKey] if the item was refused. Any other error is a failure that a
	// later import may not have.
	Err error
}

// Import is like [Admin.Set] for many keys, which it writes concurrently. Without o.Overwrite it writes
// only the keys that have no state, and disturbs no other, so it can be repeated after an interruption. If a
// key occurs twice, the items apply in order. To import a stream, pass a few hundred items at a time.
//
// The state of an item may be an [Exported]. Messages need the kind to stay paused until all are imported. Without
// o.Overwrite they fail with [ErrExists] in the store that they came from, and in one that has imported messages
// from there before this pause, because they may have taken effect. In memory mode, each key records the imported
// messages that it has run. Those fail with ErrExists, and so does its state if the key has been deleted since.
//
// Import returns a result for each item. If it returns an error, as when the kind has no host, the results
// cover only the first items, and some of the others may have been written.
func (a Admin) Import(ctx context.Context, kind string, items []Item[any], o ImportOptions) ([]Imported, error) {
	results, err := a.write(ctx, admin.Request{Kind: kind, Overwrite: o.Overwrite}, items)
	if err != nil {
		return results, fmt.Errorf("entity: import %q: %w", kind, err)
	}
	return results, nil
}

// write sends items in batches, and returns a result for each item, in order. The request q supplies the kind and the
// options of every batch. After an error, the results cover only the items before the batch that has failed.
func (a Admin) write(ctx context.Context, q admin.Request, items []Item[any]) ([]Imported, error) {
	results := make([]Imported, 0, len(items))
	for len(results) < len(items) {
		// If the next item is invalid, the error becomes that item's result, and the import continues after it.
		var itemErr error
		q.States, itemErr = nextBatch(q.Kind, items[len(results):])
		if itemErr != nil {
			results = append(results, Imported{Err: itemErr})
			continue
		}

		r, err := admin.Client(a).Do(ctx, importEvent(q.States), q)

		// nextBatch puts a large state in a batch of its own. If the transport rejects that batch, only one item fails.
		if errors.Is(err, transport.ErrTooLarge) && len(q.States) == 1 {
			results = append(results, Imported{Err: fmt.Errorf("%w: %v", ErrStateTooLarge, err)})
			continue
		}
		if err != nil {
			return results, err
		}

		if len(r.Results) != len(q.States) {
			return results, fmt.Errorf("%w: got %d results for %d states", genserver.ErrBadReply, len(r.Results), len(q.States))
		}
		for _, result := range r.Results {
			results = append(results, Imported{Written: result.Written, Err: result.Outcome.Err()})
		}
	}
	return results, nil
}

// nextBatch encodes as many of the first items as fit in one request, with distinct keys for states and one
// source for messages. It returns an error if the first item cannot be sent.
func nextBatch(kind string, items []Item[any]) (batch []admin.NewState, _ error) {
	const maxBytes = MaxStateSize / 2
	keys, size := make(map[string]bool), 0
	var source string // of the messages
	for _, item := range items[:min(len(items), MaxAdminRows)] {
		s, err := newState(kind, item)
		if err != nil && len(batch) == 0 {
			return nil, err
		}
		size += len(s.Key) + len(s.State) + len(s.JSON) + len(s.IDs)
		conflicts := keys[item.Key]
		if m := s.Message; m != nil {
			size += len(m.Body) + len(m.ID) + len(m.Method)
			source = cmp.Or(source, m.Store)
			conflicts = m.Store != source
		}
		if err != nil || conflicts || size > maxBytes && len(batch) > 0 {
			break
		}
		keys[item.Key] = true
		batch = append(batch, s)
	}
	return batch, nil
}

func newState(kind string, item Item[any]) (admin.NewState, error) {
	if err := CheckKey(item.Key); err != nil {
		return admin.NewState{}, err
	}
	if x, ok := item.State.(Exported); ok {
		return x.restore(kind, item.Key)
	}
	state, json, err := encodeInput(item.State)
	switch {
	case err != nil:
		return admin.NewState{}, fmt.Errorf("%w: %v", ErrBadState, err)
	case len(state) > MaxStateSize:
		return admin.NewState{}, fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrStateTooLarge, len(state), MaxStateSize)
	case len(json) > MaxStateSize:
		if json, err = shrinkJSON(json); err != nil {
			return admin.NewState{}, err
		}
	}
	return admin.NewState{Key: []byte(item.Key), State: state, JSON: json}, nil
}

// shrinkJSON removes the spaces from a long text, and refuses one that is too large for a state of any type.
func shrinkJSON(text []byte) ([]byte, error) {
	const (
		maxText    = 9 * MaxStateSize // an escape takes 6 times its encoding, and a short float up to 9
		maxUntyped = 4 * MaxStateSize // without a type, byte strings and map keys stay text
	)
	var compact bytes.Buffer
	if err := json.Compact(&compact, text); err != nil {
		return nil, fmt.Errorf("%w: invalid JSON: %v", ErrBadState, err)
	}
	if compact.Len() > maxText {
		return nil, fmt.Errorf("%w: %d bytes of JSON cannot fit in the limit of %d", ErrStateTooLarge, compact.Len(), MaxStateSize)
	}
	if _, err := (wire.JSONOptions{MaxBytes: maxUntyped}).Convert(compact.Bytes()); errors.Is(err, wire.ErrLimit) {
		return nil, fmt.Errorf("%w: %v", ErrStateTooLarge, err)
	}
	return compact.Bytes(), nil
}
