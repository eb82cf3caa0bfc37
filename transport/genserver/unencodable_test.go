package genserver_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestFromAndPayloadAreNotEncodedAsEmpty(t *testing.T) {
	for _, v := range []any{genserver.From{}, genserver.Payload{}} {
		if data, err := json.Marshal(v); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("JSON of %T = %q, %v; want ErrUnsupported", v, data, err)
		}
		if data, err := wire.AppendValue(nil, v); err == nil {
			t.Errorf("the body of %T is %x, want an error", v, data)
		}
	}
}
