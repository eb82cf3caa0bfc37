package wire_test

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// plainValues returns boundary values of the types that have a fast path.
func plainValues() []any {
	values := []any{struct{}{}, true, false, []byte(nil), []byte{}, "", "text", "\u00e4\U0001f600", strings.Repeat("x", 70_000)}
	for _, n := range []uint64{0, 1, 23, 24, 255, 256, math.MaxUint16, math.MaxUint16 + 1, math.MaxInt32, math.MaxUint32, math.MaxUint32 + 1, math.MaxInt64, math.MaxUint64} {
		values = append(values, n, int64(n), int64(-n), int(n), int(-n-1))
		if n < 100_000 {
			values = append(values, make([]byte, n), strings.Repeat("y", int(n)))
		}
	}
	return values
}

// The fast path for basic types must match the CBOR library, which is reached by converting the value to a named type.
func TestPlainTypesAgreeWithTheLibrary(t *testing.T) {
	type other struct{ v any }
	named := func(v any) any { // the same value in a type that the library handles
		switch v := v.(type) {
		case []byte:
			type bytes []byte
			return bytes(v)
		case string:
			type text string
			return text(v)
		case int:
			type number int
			return number(v)
		case int64:
			type number int64
			return number(v)
		case uint64:
			type number uint64
			return number(v)
		case bool:
			type truth bool
			return truth(v)
		case struct{}:
			type none struct{}
			return none{}
		}
		panic(other{v})
	}
	for _, v := range plainValues() {
		got, err := wire.AppendValue([]byte("before"), v)
		want, wantErr := wire.AppendValue([]byte("before"), named(v))
		if !bytes.Equal(got, want) || err != nil || wantErr != nil {
			t.Fatalf("%T of %.20v is %.20x, want %.20x; errors %v, %v", v, v, got, want, err, wantErr)
		}
		checkPlain(t, got[len("before"):], v, named(v))
	}
	r := rand.New(rand.NewPCG(1, 2)) // random bytes, decoded into every type
	for range testenv.Size(2000, 20_000, 20_000) {
		data := make([]byte, r.IntN(12))
		for i := range data {
			data[i] = byte(r.Uint32())
		}
		if len(data) > 0 && r.IntN(2) == 0 {
			data[0] = []byte{0x00, 0x18, 0x19, 0x1a, 0x1b, 0x20, 0x3b, 0x40, 0x43, 0x58, 0x60, 0x63, 0x78, 0xa0, 0xf4, 0xf6}[r.IntN(16)]
		}
		for _, v := range []any{[]byte{1}, "x", int(1), int64(1), uint64(1), true, struct{}{}} {
			checkPlain(t, data, v, named(v))
		}
	}
}

// checkPlain decodes data into the types of v and of named, and requires the same result.
func checkPlain(t *testing.T, data []byte, v, named any) {
	t.Helper()
	got, want := reflect.New(reflect.TypeOf(v)), reflect.New(reflect.TypeOf(named))
	err, wantErr := wire.Unmarshal(data, got.Interface()), wire.Unmarshal(data, want.Interface())
	if (err == nil) != (wantErr == nil) {
		t.Fatalf("%.20x as %T: %v, want %v", data, v, err, wantErr)
	}
	same := want.Elem().Convert(reflect.TypeOf(v)).Interface()
	if err == nil && !reflect.DeepEqual(got.Elem().Interface(), same) {
		t.Fatalf("%.20x as %T is %#v, want %#v", data, v, got.Elem(), same)
	}
}

// ParseBytes returns a complete, nonempty byte string without copying. For any other input it reports false, and the caller falls
// back to Unmarshal.
func TestParseBytes(t *testing.T) {
	for _, tt := range []struct {
		name, in, want string
	}{
		{"bytes", "\x42ab", "ab"},
		{"no bytes", "\x40", ""},
		{"null", "\xf6", ""},
		{"a text", "\x62ab", ""},
		{"bytes in a longer form", "\x58\x02ab", ""},
		{"more behind them", "\x42ab\x00", ""},
	} {
		if got, ok := wire.ParseBytes([]byte(tt.in)); string(got) != tt.want || ok != (tt.want != "") {
			t.Errorf("%s: ParseBytes = %q, %v, want %q", tt.name, got, ok, tt.want)
		}
	}
}
