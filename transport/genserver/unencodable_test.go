package genserver_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestFromAndPayloadAreNotEncodedAsEmpty(t *testing.T) {
	for _, v := range []any{genserver.From{}, genserver.Payload{}} {
		// Package encoding/json replaces an error that wraps ErrUnsupported.
		if data, err := json.Marshal(v); err == nil {
			t.Errorf("JSON of %T = %q, want an error", v, data)
		}
		if data, err := wire.AppendValue(nil, v); err == nil {
			t.Errorf("the body of %T is %x, want an error", v, data)
		}
	}
}

func TestFromAndPayloadExplainTheirRefusal(t *testing.T) {
	for advice, methods := range map[string][]func() ([]byte, error){
		"valid only in this process": {genserver.From{}.MarshalBinary, genserver.From{}.MarshalJSON},
		"decode it first":            {genserver.Payload{}.MarshalBinary, genserver.Payload{}.MarshalText},
	} {
		for _, method := range methods {
			if _, err := method(); !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), advice) {
				t.Errorf("got %v, want ErrUnsupported with %q", err, advice)
			}
		}
	}
}
