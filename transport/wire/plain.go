package wire

import (
	"bytes"
	"math"
	"unicode/utf8"
)

// This file encodes and decodes the most common types directly, because the library spends ten times
// as long on inspecting them. All other cases take the general path. A test requires the same bytes
// and values from both.

// AppendPlain is the fast path of [AppendValue]. If v is a []byte, valid UTF-8
// string, bool, struct{}, int, int64 or uint64, it appends the same encoding and
// returns true.
// Otherwise it returns dst unchanged and false. The value v does not escape, so
// passing it as an interface does not allocate.
func AppendPlain(dst []byte, v any) ([]byte, bool) {
	switch v := v.(type) {
	case []byte:
		return appendBytesOrNull(dst, v), true
	case string:
		if !utf8.ValidString(v) {
			return dst, false
		}
		return append(appendHead(dst, majorText, uint64(len(v))), v...), true
	case int:
		return appendInt(dst, int64(v)), true
	case int64:
		return appendInt(dst, v), true
	case uint64:
		return appendUint(dst, v), true
	case struct{}:
		return append(dst, majorMap), true
	case bool:
		return appendBool(dst, v), true
	}
	return dst, false
}

const plainMax = 1 << 30 // longest string in bytes, so that adding a position cannot overflow

const (
	simpleFalse = 0xf4
	simpleTrue  = 0xf5
)

// isASCII is a shortcut for the UTF-8 check of short strings. It returns false for
// long ones, which package utf8 checks faster.
func isASCII[S string | []byte](s S) bool {
	if len(s) > 16 {
		return false
	}
	var all byte
	for i := range len(s) {
		all |= s[i]
	}
	return all < utf8.RuneSelf
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, simpleTrue)
	}
	return append(dst, simpleFalse)
}

func appendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return appendHead(dst, majorNegInt, uint64(-1-n))
	}
	return appendUint(dst, uint64(n))
}

// ParseBytes decodes a CBOR byte string without copying it; the result aliases
// data. It returns false unless data is exactly one non-empty byte string in
// shortest form.
func ParseBytes(data []byte) ([]byte, bool) {
	s, next := reader(data).bytes(0, plainMax)
	if next != len(data) || len(s) == 0 {
		return nil, false
	}
	return s[:len(s):len(s)], true
}

// ParsePlain is the fast path of [Unmarshal]. If v points to a type that
// [AppendPlain] supports and data is the shortest encoding of a value of that
// type, it decodes the value and returns true. Otherwise it leaves v unchanged
// and returns false, as it also does for empty byte strings, negative integers
// and int values above math.MaxInt32. The pointer v does not escape.
func ParsePlain(data []byte, v any) bool {
	switch v := v.(type) {
	case *[]byte:
		s, ok := ParseBytes(data)
		if ok {
			*v = bytes.Clone(s)
		}
		return ok
	case *string:
		s, next := reader(data).string(0, majorText, plainMax)
		if next != len(data) || !utf8.Valid(s) {
			return false
		}
		*v = string(s)
		return true
	case *int:
		n, next := reader(data).number(0, majorUint, math.MaxInt32) // fits in an int on every platform
		if next != len(data) {
			return false
		}
		*v = int(n)
		return true
	case *int64:
		n, next := reader(data).number(0, majorUint, math.MaxInt64)
		if next != len(data) {
			return false
		}
		*v = int64(n)
		return true
	case *uint64:
		n, next := reader(data).number(0, majorUint, math.MaxUint64)
		if next != len(data) {
			return false
		}
		*v = n
		return true
	case *struct{}:
		return len(data) == 1 && data[0] == majorMap // the empty map
	case *bool:
		if len(data) != 1 || data[0] != simpleFalse && data[0] != simpleTrue {
			return false
		}
		*v = data[0] == simpleTrue
		return true
	}
	return false
}
