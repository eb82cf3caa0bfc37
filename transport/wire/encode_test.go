package wire_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
	"github.com/fxamacker/cbor/v2"
)

// releasedModes returns the encoder and decoder of the first release, which ignore
// text marshalers.
func releasedModes(tb testing.TB) (cbor.UserBufferEncMode, cbor.DecMode) {
	o := cbor.CoreDetEncOptions()
	o.Time, o.TimeTag, o.TagsMd = cbor.TimeRFC3339NanoUTC, cbor.EncTagNone, cbor.TagsForbidden
	enc, encErr := o.UserBufferEncMode()
	dec, decErr := cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, MaxNestedLevels: 16, MaxArrayElements: 1 << 16, MaxMapPairs: 1 << 16,
		IndefLength: cbor.IndefLengthForbidden, TagsMd: cbor.TagsForbidden, UTF8: cbor.UTF8RejectInvalid,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
	}.DecMode()
	if err := errors.Join(encErr, decErr); err != nil {
		tb.Fatal(err)
	}
	return enc, dec
}

type (
	// byValue and byPointer have only unexported fields, and differ in the receiver
	// of MarshalText.
	byValue   struct{ s string }
	byPointer struct{ s string }

	opaque      struct{ n int }
	onlyMarshal struct{ s string }
	onlyParse   struct{ s string }
	panicking   struct{ _, n int }
	opaqueList  []opaque

	// color and point have text that differs from their plain encoding.
	color string
	point struct{ X, Y int }

	// money has text that covers an exported and an unexported field.
	money struct {
		Currency string
		cents    int
	}

	// measure overrides the methods of its embedded field.
	measure struct {
		byValue
		unit string
	}

	// versioned has text that covers an exported field which cannot be sent.
	versioned struct {
		Name    string
		Version opaque
	}

	Base  struct{ ID, Rev int }
	other struct{ ID, Extra int }
	node  struct {
		Amount *big.Rat
		Next   *node
	}
)

func (v byValue) MarshalText() ([]byte, error)     { return []byte(v.s), nil }
func (v *byValue) UnmarshalText(b []byte) error    { v.s = string(b); return nil }
func (v *byPointer) MarshalText() ([]byte, error)  { return []byte(v.s), nil }
func (v *byPointer) UnmarshalText(b []byte) error  { v.s = string(b); return nil }
func (v onlyMarshal) MarshalText() ([]byte, error) { return []byte(v.s), nil }
func (v *onlyParse) UnmarshalText(b []byte) error  { v.s = string(b); return nil }
func (v panicking) MarshalText() ([]byte, error)   { panic(v.n) }
func (v *panicking) UnmarshalText([]byte) error    { panic(v.n) }
func (l opaqueList) MarshalText() ([]byte, error)  { return make([]byte, len(l)), nil }
func (l *opaqueList) UnmarshalText(b []byte) error { *l = make(opaqueList, len(b)); return nil }
func (c color) MarshalText() ([]byte, error)       { return []byte("#" + c), nil }
func (c *color) UnmarshalText(b []byte) error      { *c = color(b[1:]); return nil }
func (p point) MarshalText() ([]byte, error)       { return fmt.Append(nil, p.X, p.Y), nil }
func (m money) MarshalText() ([]byte, error)       { return fmt.Append(nil, m.cents, " ", m.Currency), nil }
func (m measure) MarshalText() ([]byte, error)     { return []byte(m.s + " " + m.unit), nil }

func (p *point) UnmarshalText(b []byte) error {
	_, err := fmt.Sscan(string(b), &p.X, &p.Y)
	return err
}

func (v versioned) MarshalText() ([]byte, error) {
	return fmt.Append(nil, v.Version.n, " ", v.Name), nil
}

func (v *versioned) UnmarshalText(b []byte) error {
	_, err := fmt.Sscan(string(b), &v.Version.n, &v.Name)
	return err
}

func (m *money) UnmarshalText(b []byte) error {
	_, err := fmt.Sscan(string(b), &m.cents, &m.Currency)
	return err
}

func (m *measure) UnmarshalText(b []byte) error {
	m.s, m.unit, _ = strings.Cut(string(b), " ")
	return nil
}

// decoded decodes data into a new value of the type of like.
func decoded(t *testing.T, unmarshal func([]byte, any) error, data []byte, like any) any {
	t.Helper()
	p := reflect.New(reflect.TypeOf(like))
	if err := unmarshal(data, p.Interface()); err != nil {
		t.Errorf("decoding %x: %v", data, err)
	}
	return p.Elem().Interface()
}

func TestTextMarshalersRoundTrip(t *testing.T) {
	rat := big.NewRat(1999, 100)
	type row struct {
		_ struct{} `cbor:",toarray"`
		A byValue
		B *byPointer
	}
	for name, v := range map[string]any{
		"big.Rat":             rat,
		"big.Rat by value":    *rat,
		"regexp":              regexp.MustCompile("a+b"),
		"value receiver":      byValue{"a"},
		"not addressable":     byPointer{"a"},
		"map keys and values": map[byPointer]byValue{{"a"}: {"b"}, {"c"}: {"d"}, {}: {}},
		"nested":              map[string][][1]*byPointer{"a": {{{"b"}}, {nil}}, "c": nil},
		"recursive type":      node{rat, &node{Amount: rat}},
		"toarray":             row{A: byValue{"a"}, B: &byPointer{"b"}},
		"slice of opaque":     opaqueList{{}, {}},
		"partly exported":     []money{{"EUR", 5}, {"USD", 0}},
		"opaque field":        versioned{"a", opaque{1}},
		"overridden":          measure{byValue{"3"}, "kg"},
		"promoted alone":      struct{ *big.Rat }{rat},
		"promoted, with fields": struct {
			byPointer
			*byValue
			big.Int
			Name string
		}{byPointer{"a"}, &byValue{"b"}, *big.NewInt(7), "c"},
		"omitempty": struct {
			A, B byValue `json:",omitempty"`
		}{A: byValue{"a"}},
		"next to a string type with text": struct {
			Color  color
			Amount *big.Rat
			Any    any
		}{"red", rat, "x"},
		"unexported embedded pointer": struct{ *other }{&other{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			b, err := wire.AppendBody(nil, v, func(o *wire.Omission) { t.Errorf("omitted %v", *o) })
			if err != nil {
				t.Fatal(err)
			}
			if got := decoded(t, wire.Unmarshal, b, v); !reflect.DeepEqual(got, v) {
				t.Errorf("got %#v, want %#v", got, v)
			}
		})
	}
	b, err := wire.Marshal([]any{rat, byPointer{"a"}, map[any]any{byValue{"k"}: nil}})
	want := []any{"1999/100", "a", map[any]any{"k": nil}}
	if got := decoded(t, wire.Unmarshal, b, want); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("behind interfaces: got %v, %v, want %v", got, err, want)
	}
}

// tagged uses each tag option on each kind of field.
type tagged struct {
	Base
	other
	*point `cbor:"-"`
	A      int             `cbor:"-3,keyasint,omitempty"`
	B      string          `json:"b,omitempty"`
	C      float32         `cbor:"c,omitempty" json:"ignored"`
	D      []int           `cbor:",omitempty"`
	E      map[int8]bool   `cbor:",omitzero"`
	F      time.Time       `cbor:",omitempty"`
	G      time.Time       `cbor:",omitzero"`
	H      *time.Time      `cbor:",omitzero"`
	I      netip.Addr      `cbor:",omitempty"`
	J      cbor.RawMessage `cbor:",omitempty"`
	K      any             `cbor:",omitempty"`
	L      [2]byte         `cbor:",omitempty"`
	M      struct {
		N uint16 `cbor:",omitempty"`
	} `cbor:",omitempty"`
	Rev  bool `cbor:"-,"`
	Zero big.Rat
	Mu   *int
	Lock opaque
}

// A value that the first release transfers correctly must keep its encoding, and each
// side must decode what the other sends.
func TestEncodingMatchesRelease(t *testing.T) {
	enc, dec := releasedModes(t)
	now := time.Unix(1e9, 5).UTC()
	full := tagged{
		Base: Base{Rev: 1}, Extra: 2, A: -1, B: "b", C: 1.1, D: []int{1}, E: map[int8]bool{}, F: now, G: now, H: &now,
		I: netip.MustParseAddr("::1"), J: cbor.RawMessage{0xa2, 2, 0, 1, 0}, K: "k", L: [2]byte{1, 2},
	}
	full.M.N = 300
	type row struct {
		_ struct{} `cbor:",toarray"`
		Z int
		*Base
		A string `cbor:",omitempty"`
	}
	for _, v := range []any{
		color("red"), slog.LevelWarn, net.ParseIP("10.0.0.1"), point{1, 2}, money{Currency: "EUR"},
		map[color]point{"a": {1, 2}, "bb": {}}, map[point][]color{{1, 2}: {"a"}}, json.RawMessage("{}"),
		struct{ net.IP }{net.IPv6zero}, struct{ point }{point{1, 2}}, struct{ time.Time }{now}, struct{ *Base }{},
		url.URL{Scheme: "https", Host: "example.com"}, big.NewInt(-5), now, time.Time{}, struct{}{}, [2]byte{1, 2},
		[]float64{0, 1.5, 1e300, math.Inf(1)}, []any{nil, "a", uint64(1), map[any]any{"b": true, uint64(2): []byte{1}}},
		tagged{}, full, &full, row{Z: 1, Base: &Base{2, 3}}, make([]bool, wire.ItemsMax), deep(wire.NestMax),
	} {
		t.Run(fmt.Sprintf("%T", v), func(t *testing.T) {
			old, oldErr := enc.Marshal(v)
			b, err := wire.AppendBody(nil, v, nil)
			if err != nil || oldErr != nil || !bytes.Equal(b, old) {
				t.Fatalf("got %x, %v, want %x, %v", b, err, old, oldErr)
			}
			if got := decoded(t, dec.Unmarshal, b, v); !reflect.DeepEqual(got, v) {
				t.Errorf("the released decoder got %#v, want %#v", got, v)
			}
			if got := decoded(t, wire.Unmarshal, old, v); !reflect.DeepEqual(got, v) {
				t.Errorf("got %#v, want %#v", got, v)
			}
		})
	}
}

// Where the first release transfers a part of a struct, both directions still transfer
// that part.
func TestReleaseIgnoresAddedKeys(t *testing.T) {
	enc, dec := releasedModes(t)
	type item struct {
		big.Rat
		Price money
		Doc   versioned
	}
	v, want := item{*big.NewRat(1, 2), money{"EUR", 5}, versioned{"a", opaque{1}}}, item{Price: money{Currency: "EUR"}, Doc: versioned{Name: "a"}}
	old, oldErr := enc.Marshal(v)
	b, err := wire.Marshal(v)
	if err := errors.Join(err, oldErr); err != nil {
		t.Fatal(err)
	}
	for _, got := range []any{decoded(t, dec.Unmarshal, b, v), decoded(t, wire.Unmarshal, old, v)} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
	}
}

// deep returns n nested slices.
func deep(n int) (v any) {
	for range n {
		v = []any{v}
	}
	return v
}

func TestAppendBodyRefuses(t *testing.T) {
	type loop *loop
	var self loop
	self = &self
	var boxed any
	boxed = &boxed
	list, slice, table := &node{}, []any{nil, nil}, map[string]any{}
	list.Next, slice[0], slice[1], table["a"] = list, slice, slice, table
	pairs := make(map[int]bool)
	for i := range wire.ItemsMax + 1 {
		pairs[i] = true
	}
	type raw = cbor.RawMessage
	for want, values := range map[string][]any{
		"cyclic":        {list, slice, table, self, boxed, deep(wire.NestMax + 1), []raw{nested(wire.NestMax)}},
		"at most 65536": {make([]bool, wire.ItemsMax+1), pairs, raw(listed(wire.ItemsMax + 1)), raw(paired(wire.ItemsMax + 1))},
		"not valid UTF-8": {
			"\xff", color("\xff"), map[string]int{"\xff": 1}, []any{"\xff"}, byValue{"\xff"}, raw{0x81, 0x61, 0xff},
		},
		"same encoding": {
			map[any]int{1: 0, uint(1): 0}, map[time.Time]int{time.Unix(1, 0).UTC(): 0, time.Unix(1, 0).In(time.FixedZone("", 60)): 0},
			raw{0xa2, 1, 0, 0x18, 1, 0}, raw{0xa2, 0x60, 0, 0x78, 0, 0}, raw{0xa2, 0xf9, 0, 0, 0, 0xfa, 0x80, 0, 0, 0, 0},
		},
		"key of interface type": {map[any]int{point{}: 1}},
		"no field that can be sent": {
			opaque{}, &opaque{1}, []opaque{{1}}, struct{ O opaque }{opaque{1}}, struct{ opaque }{}, map[opaque]int{{1}: 1},
			onlyMarshal{"a"}, onlyParse{"a"}, struct{ Err error }{errors.New("a")}, struct {
				A int `json:"-"`
			}{},
		},
		"panic while encoding": {panicking{}, struct{ *url.URL }{}},
		"unsupported type":     {struct{ C chan int }{}, []any{uintptr(1)}},
		"cbor: ":               {raw{0xc1, 0}, raw{0x9f, 0xff}, raw{0x82, 0}, raw{0, 0}, time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)},
		"at .Next.Amount: ":    {struct{ Next struct{ Amount any } }{struct{ Amount any }{"\xff"}}},
	} {
		for i, v := range values {
			b, err := wire.AppendBody([]byte("x"), v, nil)
			if err == nil || !strings.Contains(err.Error(), want) || string(b) != "x" {
				t.Errorf("value %d (%T): got %d bytes and error %v, want an error with %q", i, v, len(b), err, want)
			}
		}
	}
	if _, err := wire.Marshal(pairs); err != nil {
		t.Errorf("Marshal refuses a map that UnmarshalOwn accepts: %v", err)
	}
	if _, err := wire.Marshal(list); !errors.Is(err, wire.ErrLimit) {
		t.Errorf("Marshal of a cycle: got %v, want ErrLimit", err)
	}
}

func TestAppendBodyReportsOmittedFields(t *testing.T) {
	type user struct {
		Name   string
		Hash   string `json:"-"`
		cache  int
		local  int        `cbor:"-"`
		Mu     sync.Mutex `cbor:"-"`
		_      int
		marker struct{}
	}
	type stamped struct {
		time.Time
		Note string
	}
	type outer struct {
		stamped
		N int
	}
	type shadowing struct {
		Base
		ID int
	}
	type promoting struct {
		byValue
		unit string
	}
	for _, tt := range []struct {
		v    any
		want []string
	}{
		{[]any{&user{cache: 1, local: 1, marker: struct{}{}}, &user{}}, []string{"Hash", "cache"}},
		{outer{}, []string{"N", "stamped.Note"}},
		{shadowing{}, []string{"Base.ID"}},
		{promoting{unit: "kg"}, []string{"unit"}},
		{struct{ time.Time }{}, nil},
	} {
		var got []string
		_, err := wire.AppendBody(nil, tt.v, func(o *wire.Omission) { got = append(got, o.Fields...) })
		if err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%T: got %q, %v, want %q", tt.v, got, err, tt.want)
		}
	}
}

func TestUnmarshalTextFails(t *testing.T) {
	for name, tt := range map[string]struct {
		data string
		into any
	}{
		"panic":               {"\x61a", new(panicking)},
		"invalid text":        {"\x61a", new(big.Rat)},
		"wrong type":          {"\x81\x01", new([]big.Rat)},
		"duplicate field":     {"\xa2\x64Next\xf6\x64Next\xf6", new(node)},
		"keys that are equal": {"\xa2\x60\x00\xa0\x00", new(map[byValue]int)},
		"array as a key":      {"\xa1\x80\x60", new(map[any]byValue)},
	} {
		if err := wire.Unmarshal([]byte(tt.data), tt.into); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// FuzzRawMessage requires that the sender refuses a raw item if the receiver rejects
// it for any target type, and that the walking decoder survives every input.
func FuzzRawMessage(f *testing.F) {
	f.Add([]byte("\xa2\x66Amount\x631/2\x64Next\xa0")) // a node
	f.Add([]byte{0xa2, 1, 0, 0x18, 1, 0})              // one key in two forms
	f.Add([]byte{0xa1, 0x61, 0xff, 0})                 // invalid UTF-8
	f.Add(nested(wire.NestMax + 1))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) == 0 {
			return // an empty RawMessage is null
		}
		_, sendErr := wire.AppendBody(nil, cbor.RawMessage(data), nil)
		err := wire.Unmarshal(data, new(any))
		var key *cbor.InvalidMapKeyTypeError // depends on the target type
		if (sendErr == nil) != (err == nil) && !errors.As(err, &key) {
			t.Fatalf("%x: sender: %v; receiver: %v", data, sendErr, err)
		}
		var into struct {
			Amount byValue
			Next   map[any][]*money
		}
		if err := wire.Unmarshal(data, &into); err != nil && strings.Contains(err.Error(), "panic while") {
			t.Fatalf("%x: %v", data, err)
		}
	})
}

// BenchmarkStruct compares the encoder with the library alone, which checks no limit.
func BenchmarkStruct(b *testing.B) {
	enc, _ := releasedModes(b)
	var v any = &struct {
		ID         uint64
		Name, Mail string
		Active     bool
		Score      float64
		Tags       []string
		Attrs      map[string]string
	}{7, "Ada Lovelace", "ada@example.com", true, 1.1, []string{"a", "b"}, map[string]string{"x": "1", "y": "2"}}
	b.Run("encoder=wire", func(b *testing.B) {
		b.ReportAllocs()
		for dst := make([]byte, 0, 256); b.Loop(); {
			if _, err := wire.AppendBody(dst, v, nil); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("encoder=library", func(b *testing.B) {
		b.ReportAllocs()
		for buf := new(bytes.Buffer); b.Loop(); buf.Reset() {
			if err := enc.MarshalToBuffer(v, buf); err != nil {
				b.Fatal(err)
			}
		}
	})
}
