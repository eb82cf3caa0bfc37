package wire

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/fxamacker/cbor/v2"
)

type (
	order struct {
		ID         uint64
		User, Item string
		Count      int
		Paid       bool
		Tags       []string
		Body       []byte
	}
	octet   uint8
	label   string
	scalars struct {
		A int8
		B int16
		C int32
		D time.Duration
		E octet
		F uint16
		G uint32
		H uint
		I float32
		J float64
		K label
		L time.Time
	}
	containers struct {
		A [3]byte
		B []octet
		C [2]int8
		D map[string]string
		E map[int8][]bool
		F map[bool]*order
		G [][]uint16
		H *time.Time
		I []struct{}
		J map[label]Inner
	}
	Inner    struct{ X, Y int8 }
	Outer    struct{ P, Q []int8 }
	inner    struct{ Z, X int8 }
	withTags struct {
		Inner
		*Outer
		inner
		A       int8   `json:"a,omitempty"`
		B       string `cbor:"A,omitzero" json:"b"`
		Skipped int8   `cbor:"-"`
		Y       *bool  `cbor:",omitempty"`
		private int8
	}
	intKeys struct {
		A int8   `cbor:"1,keyasint,omitempty"`
		B string `cbor:"-1,keyasint"`
		C []byte `cbor:"300,keyasint,omitempty"`
	}
	tuple struct {
		_ struct{} `cbor:",toarray"`
		Z int8
		Inner
		A *string
	}
	tree struct {
		Next *tree  `cbor:",omitempty"`
		Kids []tree `cbor:",omitempty"`
	}
	nest []nest

	// These have only an unmarshaler, whose result differs from plain decoding.
	cborLen   uint8
	binaryLen []byte
)

func (n *cborLen) UnmarshalCBOR(b []byte) error     { *n += cborLen(len(b)); return nil }
func (n *binaryLen) UnmarshalBinary(b []byte) error { *n = append(*n, byte(len(b))); return nil }

// directTypes must be decoded directly, and generalTypes must not.
var (
	directTypes = typesOf(order{}, &order{}, scalars{}, containers{}, withTags{private: 0}, intKeys{}, tuple{}, tree{}, nest{},
		[]Inner{}, map[uint8]Outer{}, []float32{}, []float64{}, time.Time{})
	generalTypes = typesOf(struct{ A any }{}, []cborLen{}, struct{ B binaryLen }{}, map[float32]int8{}, map[*int8]int8{},
		struct{ R cbor.RawMessage }{}, struct{ P **int8 }{}, map[Inner]bool{},
		struct {
			A int8 `cbor:"1,keyasint"`
			B int8 `cbor:"b"`
		}{},
		struct {
			A int8 `cbor:"01,keyasint"`
		}{})
	allTypes = slices.Concat(directTypes, generalTypes)
)

func typesOf(values ...any) (types []reflect.Type) {
	for _, v := range values {
		types = append(types, reflect.TypeOf(v))
	}
	return types
}

// randomValue returns a pointer to a value of type t that depends only on the seed.
// For seed 0 the value is zero.
func randomValue(t reflect.Type, seed uint64) reflect.Value {
	p := reflect.New(t)
	if seed != 0 {
		randomize(rand.New(rand.NewPCG(seed, 1)), p.Elem(), 0)
	}
	return p
}

func randomize(rnd *rand.Rand, v reflect.Value, depth int) {
	if !v.CanSet() && v.Kind() != reflect.Struct || depth > 5 || rnd.IntN(6) == 0 {
		return
	}
	bits := rnd.Uint64() >> rnd.IntN(64)
	if rnd.IntN(2) == 0 { // the boundaries of every integer type and head
		bits = 1<<(8<<rnd.IntN(4)-rnd.IntN(2)) - uint64(rnd.IntN(2))
	}
	switch n := rnd.IntN(4); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(bits>>30), rnd.Int64N(1e9))))
	case v.Type() == reflect.TypeFor[cbor.RawMessage]():
		v.SetBytes([]byte{byte(n)})
	case v.CanInt():
		v.SetInt(int64(bits) ^ -int64(n&1))
	case v.CanUint():
		v.SetUint(bits)
	case v.CanFloat():
		v.SetFloat([]float64{float64(int8(bits)) / 4, float64(float32(rnd.NormFloat64())), rnd.NormFloat64(), math.Inf(-1)}[n])
	case v.Kind() == reflect.Bool:
		v.SetBool(n > 0)
	case v.Kind() == reflect.String:
		v.SetString(strings.Repeat([]string{"a", "b", "\u00e9", "0123456789"}[n], rnd.IntN(4)))
	case v.Kind() == reflect.Interface:
		v.Set(reflect.ValueOf(bits))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		randomize(rnd, v.Elem(), depth+1)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			randomize(rnd, field, depth+1)
		}
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		if v.Type().Key().Kind() == reflect.Pointer {
			n = min(n, 1) // keys with equal encodings have no defined order
		}
		for range n {
			v.SetMapIndex(randomValue(v.Type().Key(), rnd.Uint64()).Elem(), randomValue(v.Type().Elem(), rnd.Uint64()).Elem())
		}
	default:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			randomize(rnd, v.Index(i), depth+1)
		}
		if v.Kind() == reflect.Slice {
			v.SetLen(rnd.IntN(n + 1)) // leaves old elements in the spare capacity
		}
	}
}

// dump prints everything that a program can observe of v except addresses. Unlike
// reflect.DeepEqual it includes capacities and the bits of floats.
func dump(v reflect.Value) string {
	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			parts = append(parts, dump(v.Elem()))
		}
	case reflect.Struct:
		if t, ok := v.Type(), v.CanInterface(); ok && t == reflect.TypeFor[time.Time]() {
			return fmt.Sprintf("%#v", v)
		}
		for _, field := range v.Fields() {
			parts = append(parts, dump(field))
		}
	case reflect.Map:
		for k, e := range v.Seq2() {
			parts = append(parts, dump(k)+":"+dump(e))
		}
		slices.Sort(parts)
		parts = append(parts, fmt.Sprint(v.IsNil()))
	case reflect.Slice:
		parts = append(parts, fmt.Sprint(v.IsNil(), v.Len()))
		v = v.Slice(0, v.Cap())
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			parts = append(parts, dump(v.Index(i)))
		}
	case reflect.Float32, reflect.Float64:
		return fmt.Sprint(math.Float64bits(v.Float()))
	default:
		return fmt.Sprintf("%#v", v)
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// checkDecoding decodes data into randomValue(typ, seed) with Unmarshal and with the
// library, and requires the same error and the same value, also after an error.
func checkDecoding(t *testing.T, typ reflect.Type, seed uint64, data []byte) {
	t.Helper()
	got, want := randomValue(typ, seed), randomValue(typ, seed)
	input := bytes.Clone(data)
	err := Unmarshal(input, got.Interface())
	clear(input) // the result must not alias it
	wantErr := decoder.Unmarshal(data, want.Interface())
	if wantErr != nil {
		wantErr = fmt.Errorf("wire: decode body into %v: %w", want.Type(), wantErr)
	}
	// The text of a duplicate key of pointer type is an address.
	text := func(err error) string { s, _, _ := strings.Cut(fmt.Sprint(err), "0x"); return s }
	if text(err) != text(wantErr) || dump(got) != dump(want) {
		t.Fatalf("%.200x into %v, seed %d:\ngot  %.999s, %v\nwant %.999s, %v", data, typ, seed, dump(got), err, dump(want), wantErr)
	}
}

// checkEncoding requires the library's encoding of randomValue(typ, seed), and returns it.
func checkEncoding(t *testing.T, typ reflect.Type, seed uint64) []byte {
	t.Helper()
	p := randomValue(typ, seed)
	want, wantErr := encoder.Marshal(p.Interface())
	for _, v := range []any{p.Interface(), p.Elem().Interface()} {
		if got, err := AppendValue(nil, v); err != nil || wantErr != nil || !bytes.Equal(got, want) {
			t.Fatalf("%T, seed %d: got %x, %v, want %x, %v", v, seed, got, err, want, wantErr)
		}
	}
	return want
}

// mutate returns a copy of data with one small change.
func mutate(rnd *rand.Rand, data []byte) []byte {
	const heads = "\x00\x17\x18\x19\x1b\x1c\x20\x38\x3b\x40\x5f\x60\x61\x80\x81\x9f\xa0\xa1\xc0\xc2\xe0\xf4\xf6\xf7\xf8\xf9\xfa\xfb\xff"
	b, i := bytes.Clone(data), rnd.IntN(len(data))
	switch rnd.IntN(7) {
	case 0:
		return b[:i]
	case 1:
		return slices.Insert(b, i+1, heads[rnd.IntN(len(heads))])
	case 2:
		return slices.Delete(b, i, i+1)
	case 3:
		b[i] = heads[rnd.IntN(len(heads))]
	case 4:
		b[i] += byte(2*rnd.IntN(2) - 1) // a count, or the next key
	default:
		b[i] ^= 1 << rnd.IntN(8)
	}
	return b
}

func TestCodecMatchesLibrary(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 1))
	for _, typ := range allTypes {
		for seed := range uint64(testenv.Size(60, 600, 3000)) {
			data := checkEncoding(t, typ, seed)
			direct := bodyDecoder.match(planOf(typ), data, 0, 0) == len(data)
			if want := slices.Contains(directTypes, typ); direct != want {
				t.Fatalf("%x into %v: decoded directly: got %v, want %v", data, typ, direct, want)
			}
			checkDecoding(t, typ, 0, data)
			checkDecoding(t, typ, rnd.Uint64(), data)
			checkDecoding(t, allTypes[rnd.IntN(len(allTypes))], 0, data)
			for i := range uint64(10) {
				checkDecoding(t, typ, i%2*rnd.Uint64(), mutate(rnd, data))
			}
		}
	}
}

// unusualBodies are inputs that random changes rarely produce.
var unusualBodies = []string{
	"\x82\xa2\x61X\x01\x61X\x02\xa0",           // duplicate field
	"\x81\xa2\x61Y\x01\x61X\x02",               // fields out of order
	"\x81\xa2\x61X\x01\x61Z\x02",               // unknown field
	"\x81\xa1\x61x\x01",                        // other case
	"\x81\xa1\x61X\xf6",                        // null for an integer
	"\x81\xa1\x61X\x18\x80",                    // overflow
	"\x81\xa1\x61X\x38\x80",                    // negative overflow
	"\x81\xa1\x61X\x18\x01",                    // not the shortest form
	"\xa2\x01\xa0\x01\xa0",                     // duplicate map key
	"\xa2\x01\xa0\x18\x01\xa0",                 // the same in two forms
	"\xa1\x64User\x61\xff",                     // invalid UTF-8
	"\x81\xfb\x7f\xef\x00\x00\x00\x00\x00\x00", // overflows float32
	"\x9b\xff\xff\xff\xff\xff\xff\xff\xff",     // a length that exceeds the input
	"\x78\x192001-02-03T04:05:06+01:00",        // a time with an offset
	strings.Repeat("\x81", NestMax-1) + "\x80",
	strings.Repeat("\x81", NestMax) + "\x80",
	strings.Repeat("\xa1\x64Next", NestMax-1) + "\xa0",
	strings.Repeat("\xa1\x64Next", NestMax) + "\xa0",
}

func TestUnusualBodiesMatchLibrary(t *testing.T) {
	for _, body := range unusualBodies {
		for _, typ := range allTypes {
			checkDecoding(t, typ, 0, []byte(body))
			checkDecoding(t, typ, 1, []byte(body))
		}
	}
	for _, n := range []int{ItemsMax, ItemsMax + 1} {
		data := append(appendHead(nil, majorArray, uint64(n)), bytes.Repeat([]byte{majorMap}, n)...)
		checkDecoding(t, reflect.TypeFor[[]struct{}](), 0, data)
		var own []struct{}
		if err := UnmarshalOwn(data, &own); err != nil || len(own) != n {
			t.Errorf("UnmarshalOwn: got %d elements, %v, want %d", len(own), err, n)
		}
	}
}

func TestEveryHalfFloatMatchesLibrary(t *testing.T) {
	for bits := range 1 << 16 {
		data := []byte{itemFloat16, byte(bits >> 8), byte(bits)}
		var got, want float64
		err, wantErr := Unmarshal(data, &got), decoder.Unmarshal(data, &want)
		if err != nil || wantErr != nil || math.Float64bits(got) != math.Float64bits(want) {
			t.Fatalf("%x: got %v, %v, want %v, %v", data, got, err, want, wantErr)
		}
	}
}

// FuzzDirect compares both directions with the library. The seed selects the value that
// is encoded, which is also the value that data is decoded into.
func FuzzDirect(f *testing.F) {
	for i, typ := range allTypes {
		for seed := range uint64(3) {
			data, err := encoder.Marshal(randomValue(typ, seed+1).Interface())
			if err != nil {
				f.Fatal(err)
			}
			f.Add(uint8(i), seed, data)
		}
	}
	for _, body := range unusualBodies {
		f.Add(uint8(slices.Index(allTypes, reflect.TypeFor[[]Inner]())), uint64(0), []byte(body))
	}
	f.Fuzz(func(t *testing.T, i uint8, seed uint64, data []byte) {
		typ := allTypes[int(i)%len(allTypes)]
		checkEncoding(t, typ, seed)
		checkDecoding(t, typ, seed, data)
	})
}

func TestParseDirectCopiesOrDeclines(t *testing.T) {
	want := order{1, "user", "item", 3, true, []string{"gift"}, []byte("body")}
	data, err := Marshal(want)
	if err != nil {
		t.Fatal(err)
	}

	var got order
	if ParseDirect(data[:len(data)-1], &got) || !reflect.DeepEqual(got, order{}) {
		t.Errorf("truncated data was accepted, or changed the target to %v", got)
	}
	if ParseDirect(data, new(any)) || ParseDirect(data, new(cbor.RawMessage)) || ParseDirect(data, new(chan int)) || ParseDirect[order](data, nil) {
		t.Error("an unsupported target was accepted")
	}

	ok := ParseDirect(data, &got)
	clear(data)
	if !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v after the input was overwritten, want %v", got, ok, want)
	}
}

func BenchmarkOrder(b *testing.B) {
	var v any = order{1 << 40, "user:4711", "sku-000123", 3, true, []string{"gift", "express"}, make([]byte, 64)}
	data, err := Marshal(v)
	if err != nil {
		b.Fatal(err)
	}
	dst, buf := make([]byte, 0, 256), new(bytes.Buffer)
	for _, bb := range []struct {
		name string
		run  func() error
	}{
		{"op=encode/codec=wire", func() error { _, err := AppendBody(dst, v, nil); return err }},
		{"op=encode/codec=library", func() error { buf.Reset(); return encoder.MarshalToBuffer(v, buf) }},
		{"op=decode/codec=wire", func() error { return Unmarshal(data, new(order)) }},
		{"op=decode/codec=library", func() error { return decoder.Unmarshal(data, new(order)) }},
	} {
		b.Run(bb.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := bb.run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
