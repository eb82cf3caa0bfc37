package entities

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A jsonKey is an entity's key in JSON. Structs embed it under this name, which leaves the name Key to its field.
type jsonKey = exportfile.Key

func newJSONKey(key string) jsonKey { return exportfile.NewKey(key) }

// A jsonState is an entity's state in JSON.
type jsonState struct {
	State json.RawMessage `json:"state,omitempty"`

	// CBOR is the stored form. It is present unless State converts back to it without the state's type, as
	// it does not if the state has byte strings, map keys other than strings, or whole floats. It is also present
	// if State is null or has a large integer, so that an import can tell whether a tool has damaged it.
	CBOR []byte `json:"state_cbor,omitempty"`
}

func newJSONState(state []byte) jsonState {
	s := jsonState{State: bodyToJSON(state)}
	back, _ := wire.FromJSON(s.State, nil)
	if !bytes.Equal(back, state) || s.isNull() || hasLargeNumber(s.State) {
		s.CBOR = state
	}
	return s
}

// bodyToJSON returns the JSON for an encoded value, or null if it is invalid.
func bodyToJSON(body []byte) json.RawMessage {
	text, err := wire.ToJSON(body)
	if err != nil {
		return json.RawMessage("null")
	}
	return text
}

var (
	errNoState   = errors.New(`missing "state"`)
	errNullState = errors.New(`"state" is null; delete the key to reset it`)
)

func (s jsonState) isNull() bool { return string(s.State) == "null" }

// input returns the state for an [entity.Admin]. If exact is set, the absence of CBOR proves that State
// needs no type; the first release with exports always omits it.
func (s jsonState) input(exact bool) (any, error) {
	switch {
	case s.State == nil && s.CBOR == nil:
		return nil, errNoState
	case s.State == nil, len(s.CBOR) > entity.MaxStateSize: // the Admin refuses the latter
		return entity.CBOR(s.CBOR), nil
	case s.CBOR != nil:
		return s.edit()
	case !exact, s.isNull(): // only the host knows whether null is a state of the kind
		return entity.JSON(s.State), nil
	}
	state, err := wire.JSONOptions{MaxBytes: entity.MaxStateSize}.Convert(s.State)
	return entity.CBOR(state), err
}

// edit is like input for a state that has both forms. Where State differs from CBOR it has been edited, and wins.
func (s jsonState) edit() (any, error) {
	printed := bodyToJSON(s.CBOR)
	if bytes.Equal(printed, s.State) {
		return entity.CBOR(s.CBOR), nil
	}
	if s.isNull() {
		if wire.Unmarshal(s.CBOR, new(any)) == nil {
			return nil, errNullState
		}
		return entity.CBOR(s.CBOR), nil // earlier releases have printed null for a state with struct keys
	}
	merged, err := wire.JSONOptions{Base: s.CBOR, MaxBytes: entity.MaxStateSize}.Convert(s.State)
	if err == nil && bytes.Equal(merged, s.CBOR) { // a tool has changed only the notation
		return entity.CBOR(s.CBOR), nil
	}
	if err := checkRounding(printed, s.State); err != nil {
		return nil, fmt.Errorf(`%w; restore the number, or remove "state_cbor" if you mean to change it`, err)
	}
	return entity.Edit{Base: s.CBOR, JSON: entity.JSON(s.State)}, nil
}
