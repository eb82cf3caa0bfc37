package wire_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// A protoMessage has the form of a generated protobuf message.
type protoMessage struct {
	sizeCache int32
	Name      string
}

func (m *protoMessage) ProtoReflect() any { return m.sizeCache }

func TestAppendDecodableRefusesToLoseAField(t *testing.T) {
	type private struct {
		Name  string
		total int
	}
	type secret struct {
		Name string `json:"name"`
		Hash string `json:"-"`
	}
	type savedSecret struct {
		Hash string `json:"-" cbor:"hash"`
	}
	type cached struct {
		Name  string
		Mu    *sync.Mutex    `cbor:"-"`
		cache map[string]int `cbor:"-"`
	}
	type stamped struct {
		time.Time
		Note string
	}
	type order struct {
		*protoMessage
		Name  string
		total int
	}

	for _, tt := range []struct {
		name  string
		value any
		lost  string // the field that the error must name; "" if the value is whole
	}{
		{"an unexported field", private{total: 1}, "total"},
		{"one that is zero", private{Name: "a"}, ""},
		{"a field that is hidden from JSON", secret{Hash: "h"}, "Hash"},
		{"one that has a cbor tag too", savedSecret{Hash: "h"}, ""},
		{"a tagged cache", &cached{cache: map[string]int{"a": 1}}, ""},
		{"an element of a map", map[string][]*private{"a": {{}, {total: 1}}}, "total"},
		{"a field beside an embedded marshaler", stamped{Note: "n"}, "Note"},
		{"a protobuf message", &protoMessage{sizeCache: 1}, ""},
		{"a struct that embeds one", struct{ protoMessage }{protoMessage{sizeCache: 1}}, ""},
		{"its own unexported field", order{total: 1}, "total"},
	} {
		_, err := wire.AppendDecodable(nil, tt.value, nil)
		switch {
		case tt.lost == "" && err != nil:
			t.Errorf("%s: %v", tt.name, err)
		case tt.lost != "" && (err == nil || !strings.Contains(err.Error(), tt.lost) || !strings.Contains(err.Error(), `cbor:"-"`)):
			t.Errorf("%s: got the error %v, want one that names %s and the remedy", tt.name, err, tt.lost)
		}
	}
}

func TestAppendDecodableBlamesAnEmbeddedMarshaler(t *testing.T) {
	type stamped struct {
		time.Time
		Note string
	}
	_, err := wire.AppendDecodable(nil, stamped{Note: "n"}, nil)
	if err == nil || !strings.Contains(err.Error(), "name the embedded field") {
		t.Errorf("got the error %v, want the advice to name the embedded field, since Note is already exported", err)
	}
}
