package protocol

import (
	"testing"

	"github.com/fxamacker/cbor/v2"
)

func decodes[T any](data []byte) bool {
	_, err := Decode[T](data, true)
	return err == nil
}

func TestHostThatIgnoresTheIDOfAMessageCannotRunIt(t *testing.T) {
	var body MessageBody
	body.Identify(new(RequestID))
	for i, accepts := range []func([]byte) bool{
		decodes[struct{}], decodes[any], decodes[*int], decodes[int], decodes[bool], decodes[string], decodes[[]byte], decodes[cbor.RawMessage],
	} {
		if accepts(body.Request) {
			t.Errorf("type %d accepts the request", i)
		}
	}
}
