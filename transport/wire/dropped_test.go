package wire_test

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/transport/wire"
)

type (
	fullLine  struct{ Count, Price int }
	shortLine struct{ Count int }
	fullOrder struct {
		Lines  []fullLine
		ByName map[string]*fullLine
		Kept   fullLine
		Gift   *bool
		Note   string `cbor:",omitempty"`
	}
	shortOrder struct {
		Lines  []shortLine
		ByName map[string]*shortLine
		Kept   struct{ wire.UnknownFields }
	}
)

func TestDroppedFields(t *testing.T) {
	data, _ := wire.AppendStrict(nil, fullOrder{Lines: []fullLine{{1, 5}, {1, 0}}, ByName: map[string]*fullLine{"a": {}}, Gift: new(false)}, nil)
	want := map[string]bool{"$.Lines[].Price": true, "$.ByName[].Price": false, "$.Gift": true}
	if got := wire.DroppedFields(data, reflect.TypeFor[*shortOrder]()); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := wire.DroppedFields(data, reflect.TypeFor[fullOrder]()); len(got) > 0 {
		t.Errorf("the same type drops %v", got)
	}
	if got := wire.OptionalFields(reflect.TypeFor[[]fullOrder]()); !slices.Equal(got, []string{"$[].Note"}) {
		t.Errorf("got the optional fields %q", got)
	}
}

// FuzzDroppedFields checks that a field is reported as set exactly if strict decoding refuses to drop one.
func FuzzDroppedFields(f *testing.F) {
	for price := range 2 {
		data, _ := wire.Marshal(fullOrder{Lines: []fullLine{{1, price}}})
		f.Add(data)
		f.Add(data[:len(data)/2])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		dropped := wire.DroppedFields(data, reflect.TypeFor[shortOrder]())
		if wire.Unmarshal(data, new(shortOrder)) != nil {
			return
		}
		err := wire.UnmarshalStrict(data, new(shortOrder))
		if set := slices.Contains(slices.Collect(maps.Values(dropped)), true); set != (err != nil) {
			t.Errorf("got the fields %v, and the error %v", dropped, err)
		}
	})
}
