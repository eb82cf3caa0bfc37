package wire_test

import (
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
	"github.com/fxamacker/cbor/v2"
)

type fields = map[any]any

func strictly(t *testing.T, from, into any) error {
	t.Helper()
	b, err := wire.Marshal(from)
	if err != nil {
		t.Fatal(err)
	}
	decoded(t, wire.Unmarshal, b, into)
	return wire.UnmarshalStrict(b, reflect.New(reflect.TypeOf(into)).Interface())
}

func TestUnmarshalStrictJudgesUnknownFields(t *testing.T) {
	type row struct {
		_ struct{} `cbor:",toarray"`
		P point
	}
	// Each place puts a struct with an unknown field somewhere within a type.
	places := func(extra any) [][2]any {
		p := fields{"X": 1, "Z": extra}
		return [][2]any{
			{p, point{}}, {p, &point{}}, {fields{"V": p}, box[**point]{}}, {[]any{nil, p}, []*point{}}, {[]any{p}, [1]point{}},
			{fields{"a": p}, map[string]point{}}, {map[*fields]int{&p: 1}, map[point]int{}}, {[]any{p}, row{}},
			{fields{"V": "any", 7: extra}, box[any]{}}, {fields{"Amount": "1/2", "Next": fields{"Z": extra}}, node{}},
			{fields{"Currency": "EUR", "$text": "5 EUR", "Z": extra}, money{}}, {fields{"Z": extra}, struct{}{}},
			{fields{"N": 1, "Z": extra}, token{}}, {[]any{1, extra}, [1]int{}},
		}
	}
	for _, zero := range []any{
		nil, 0, false, "", 0.0, []int{}, fields{}, [16]byte{}, time.Time{}, netip.AddrPort{}, point{}, box[box[point]]{},
	} {
		for _, p := range places(zero) {
			if err := strictly(t, p[0], p[1]); err != nil {
				t.Errorf("%#v into %T: %v", zero, p[1], err)
			}
		}
	}
	for _, data := range []any{
		1, -1, true, "a", 0.1, []int{0}, []byte{0, 1}, time.Unix(0, 0), box[box[point]]{box[point]{point{Y: 1}}},
		map[string]struct{}{"member": {}}, map[bool]int{false: 0},
	} {
		for _, p := range places(data) {
			if err := strictly(t, p[0], p[1]); err == nil {
				t.Errorf("%#v into %T: dropped without an error", data, p[1])
			}
		}
	}
}

func TestUnmarshalStrictNamesTheDroppedData(t *testing.T) {
	for want, p := range map[string][2]any{
		`at .V[0]: type wire_test.point has no field "Z"`: {fields{"V": []fields{{"Z": 1}}}, box[[]point]{}},
		`has no field "$text"`:                            {money{"EUR", 5}, struct{ Currency string }{}},
		`has no field "x"`:                                {fields{"x": 1}, point{}},
		`type big.Int has no field "X"`:                   {point{X: 1}, big.Int{}},
		"got 3 bytes, want at most 2":                     {[]byte{1, 2, 3}, [2]byte{}},
	} {
		if err := strictly(t, p[0], p[1]); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// FuzzUnmarshalStrict checks that UnmarshalStrict accepts a subset of the inputs of Unmarshal,
// with the same result, and that it keeps every positive number: the result encodes as many
// of them as the input has.
func FuzzUnmarshalStrict(f *testing.F) {
	type record struct {
		A uint64
		B *record
		C []record
		D map[string]record
		E [1]uint64
	}
	for _, seed := range []any{
		record{A: 1, B: &record{E: [1]uint64{2}}},                    // the same type
		fields{"C": []fields{{"A": 1, "Z": point{}}}},                // a zero field
		fields{"D": fields{"k": fields{"B": fields{"Z": []int{1}}}}}, // a dropped field
		fields{"E": []int{1, 2}},                                     // a dropped element
	} {
		b, _ := wire.Marshal(seed)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var mixed struct {
			A any
			B *node
			C map[point][2]byte
			D []token
			E cbor.RawMessage
		}
		if err := wire.UnmarshalStrict(data, &mixed); err != nil && strings.Contains(err.Error(), "panic while") {
			t.Fatalf("%x: %v", data, err)
		}
		var strict, lax record
		err := wire.UnmarshalStrict(data, &strict)
		if err != nil && strings.Contains(err.Error(), "panic while") {
			t.Fatalf("%x: %v", data, err)
		}
		var in, out any
		if err != nil || wire.Unmarshal(data, &in) != nil {
			return
		}
		if err := wire.Unmarshal(data, &lax); err != nil || !reflect.DeepEqual(strict, lax) {
			t.Fatalf("%x: Unmarshal returned %v, %v, want %v", data, lax, err, strict)
		}
		again, _ := wire.Marshal(strict)
		if wire.Unmarshal(again, &out) == nil && positives(out) < positives(in) {
			t.Fatalf("%v was accepted as %v", in, out)
		}
	})
}

// positives counts the positive integers in v, except map keys.
func positives(v any) (n int) {
	switch v := v.(type) {
	case uint64:
		return int(min(v, 1))
	case []any:
		for _, e := range v {
			n += positives(e)
		}
	case fields:
		for _, e := range v {
			n += positives(e)
		}
	}
	return n
}
