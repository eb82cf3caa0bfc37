package wire_test

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
	"github.com/fxamacker/cbor/v2"
)

type (
	// These have a marshaler and no unmarshaler.
	hexID     []byte
	rawID     [2]byte
	token     struct{ N int }
	grade     int
	renamed   struct{ N int }
	annotated struct{ N int }

	// positive has only an unmarshaler, and picky has one that rejects its marshaler's output.
	positive int
	picky    struct{ n byte }

	// shape decodes its interface field itself.
	shape struct{ Area fmt.Stringer }
)

func (h hexID) MarshalBinary() ([]byte, error) { return fmt.Appendf(nil, "%x", []byte(h)), nil }
func (r rawID) MarshalBinary() ([]byte, error) { return r[:], nil }
func (t token) MarshalBinary() ([]byte, error) { return []byte{byte(t.N)}, nil }
func (g grade) MarshalCBOR() ([]byte, error)   { return wire.Marshal(fmt.Sprint(int(g))) }
func (r renamed) MarshalCBOR() ([]byte, error) { return wire.Marshal(map[string]int{"n": r.N}) }
func (p picky) MarshalBinary() ([]byte, error) { return []byte{p.n}, nil }

func (a annotated) MarshalCBOR() ([]byte, error) {
	return wire.Marshal(map[string]int{"N": a.N, "Twice": 2 * a.N})
}

func (p *picky) UnmarshalBinary(b []byte) error {
	if p.n = b[0]; p.n > 9 {
		return errors.New("not a digit")
	}
	return nil
}

func (p *positive) UnmarshalCBOR(b []byte) error {
	if err := wire.Unmarshal(b, (*int)(p)); err != nil || *p <= 0 {
		return errors.New("not positive")
	}
	return nil
}

func (s *shape) UnmarshalCBOR(b []byte) error {
	var concrete struct{ Area time.Duration }
	err := wire.Unmarshal(b, &concrete)
	s.Area = concrete.Area
	return err
}

type box[T any] struct{ V T }

var encoders = map[string]func([]byte, any, func(*wire.Omission)) ([]byte, error){
	"AppendBody": wire.AppendBody, "AppendDecodable": wire.AppendDecodable,
}

func TestValueThatDoesNotDecodeIsRefused(t *testing.T) {
	one, another := 1, 1
	for name, v := range map[string]any{
		"error field":                    box[error]{&os.PathError{Op: "open"}},
		"interface element":              []fmt.Stringer{nil, time.Second},
		"interface value":                &map[string]fmt.Stringer{"a": time.Second},
		"interface key":                  map[fmt.Stringer]int{time.Second: 1},
		"embedded interface":             struct{ fmt.Stringer }{time.Second},
		"only MarshalBinary":             token{1},
		"only MarshalCBOR":               box[*grade]{new(grade)},
		"only MarshalBinary, as a key":   map[token]int{{1}: 1},
		"only an unmarshaler":            box[positive]{-1},
		"unmarshaler behind a pointer":   struct{ *url.URL }{&url.URL{Host: "a"}},
		"struct keys in an any":          box[any]{map[point]int{{1, 2}: 3}},
		"raw array key in an any":        box[any]{cbor.RawMessage{0xa1, 0x80, 0}},
		"equal pointer keys in an any":   box[any]{map[*int]int{&one: 1, &another: 2}},
		"key with a struct in an any":    map[box[any]]int{{point{}}: 1},
		"keys that decode to one number": map[any]int{float32(0): 1, math.Copysign(0, -1): 2},
	} {
		for encoder, encode := range encoders {
			if b, err := encode([]byte("x"), v, nil); !errors.Is(err, wire.ErrUndecodable) || string(b) != "x" {
				t.Errorf("%s: %s returned %q, %v, want ErrUndecodable", name, encoder, b, err)
			}
		}
		if _, err := wire.Marshal(v); err != nil {
			t.Errorf("%s: Marshal: %v", name, err)
		}
	}
}

// ErrUndecodable permits sending a value anyway, so it must not hide another fault.
func TestOtherFaultsPrecedeUndecodable(t *testing.T) {
	for want, v := range map[string]any{
		"wire_test.hexID has a marshaler but no unmarshaler":   hexID{1, 2},
		"wire_test.renamed has a marshaler but no unmarshaler": []renamed{{1}},
		"at .B: type wire_test.hexID": struct {
			A token
			B hexID
		}{B: hexID{1}},
		"not valid UTF-8": struct {
			A fmt.Stringer
			B string
		}{time.Second, "\xff"},
	} {
		if _, err := wire.AppendBody(nil, v, nil); err == nil || errors.Is(err, wire.ErrUndecodable) || !strings.Contains(err.Error(), want) {
			t.Errorf("%T: got %v, want an error with %q", v, err, want)
		}
	}
}

func TestValueThatDecodesIsAccepted(t *testing.T) {
	one, two := 1, 2
	for name, v := range map[string]any{
		"nil error":                      box[error]{},
		"nil pointer in an interface":    box[error]{(*os.PathError)(nil)},
		"marshaler that changes nothing": box[rawID]{rawID{1, 2}},
		"marshaler that adds a field":    annotated{1},
		"marshalers in an any":           []any{token{1}, hexID{1}, box[fmt.Stringer]{time.Second}},
		"accepted by its unmarshaler":    box[positive]{1},
		"decodes its own interface":      []shape{{time.Second}},
		"struct keys":                    map[point]any{{1, 2}: "a"},
		"pointer keys":                   map[*int]int{&one: 1, &two: 2},
		"scalar keys in an any":          box[any]{map[any]int{1.5: 1, true: 2, nil: 3, "a": 4, [1]byte{}: 5}},
		"paired marshalers":              box[[]netip.Addr]{[]netip.Addr{netip.IPv6Loopback()}},
		"text":                           box[*big.Rat]{big.NewRat(1, 2)},
	} {
		for encoder, encode := range encoders {
			b, err := encode([]byte("x"), v, nil)
			if err != nil {
				t.Errorf("%s: %s: %v", name, encoder, err)
				continue
			}
			decoded(t, wire.UnmarshalStrict, b[1:], v)
		}
	}
}

func TestOnlyAppendDecodableRunsPairedUnmarshalers(t *testing.T) {
	v := map[string][]picky{"a": {{10}}}
	if _, err := wire.AppendBody(nil, v, nil); err != nil {
		t.Errorf("AppendBody: %v", err)
	}
	if _, err := wire.AppendDecodable(nil, &v, nil); !errors.Is(err, wire.ErrUndecodable) {
		t.Errorf("AppendDecodable: got %v, want ErrUndecodable", err)
	}
}
