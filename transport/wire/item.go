package wire

import (
	"bytes"
	"fmt"
	"slices"
	"unicode/utf8"
)

// The functions in this file inspect CBOR items that the library has found to be
// well-formed and free of tags and indefinite lengths. Unlike reader, they accept
// numbers that are not in their shortest form.

const (
	itemNull      = 0xf6
	itemUndefined = 0xf7
	itemFloat16   = 0xf9
	itemFloat64   = 0xfb
	itemNaN       = "\xf9\x7e\x00"
)

// splitHead returns the major type and the argument of the first item of data, and
// the bytes after its head.
func splitHead(data []byte) (major byte, n uint64, rest []byte) {
	major, info := data[0]&majorMask, data[0]&^majorMask
	if info < 24 {
		return major, uint64(info), data[1:]
	}
	end := 1 + 1<<(info-24)
	for _, b := range data[1:end] {
		n = n<<8 | uint64(b)
	}
	return major, n, data[end:]
}

// splitItem splits data after its first item.
func splitItem(data []byte) (item, rest []byte) {
	rest = data
	for pending := uint64(1); pending > 0; pending-- {
		var major byte
		var n uint64
		switch major, n, rest = splitHead(rest); major {
		case majorBytes, majorText:
			rest = rest[n:]
		case majorArray:
			pending += n
		case majorMap:
			pending += 2 * n
		}
	}
	return data[:len(data)-len(rest)], rest
}

func isContainer(first byte) bool {
	return first&majorMask == majorArray || first&majorMask == majorMap
}

// checkContainer checks an array or map of n elements that is inside depth others.
func checkContainer(n uint64, depth, itemsMax int) error {
	if depth >= NestMax {
		return errDepth
	}
	if n > uint64(itemsMax) {
		return fmt.Errorf("array or map has %d elements, want at most %d: %w", n, itemsMax, ErrLimit)
	}
	return nil
}

// checkItem checks the first item of data, which is inside depth arrays and maps,
// against the decoder's rules. It returns the bytes after the item.
func checkItem(data []byte, depth, itemsMax int) (rest []byte, err error) {
	major, n, rest := splitHead(data)
	if major == majorText && !utf8.Valid(rest[:n]) {
		return nil, errUTF8
	}
	if major == majorText || major == majorBytes {
		return rest[n:], nil
	}
	if !isContainer(major) {
		return rest, nil
	}
	if err := checkContainer(n, depth, itemsMax); err != nil {
		return nil, err
	}

	// For a map, each turn checks a key and then its value.
	keys := make([][]byte, 0, 16)
	for range n {
		item := rest
		if rest, err = checkItem(item, depth+1, itemsMax); err != nil {
			return nil, err
		}
		if major != majorMap {
			continue
		}
		keys = append(keys, canonicalKey(item[:len(item)-len(rest)]))
		if rest, err = checkItem(rest, depth+1, itemsMax); err != nil {
			return nil, err
		}
	}

	// Reject duplicate map keys. They are in canonical form, so equal keys are adjacent once sorted.
	slices.SortFunc(keys, bytes.Compare)
	if len(slices.CompactFunc(keys, sameKey)) < len(keys) {
		return nil, errDuplicate
	}
	return rest, nil
}

// canonicalKey returns one encoding for all the encodings of a scalar map key.
func canonicalKey(item []byte) []byte {
	major, n, rest := splitHead(item)
	switch {
	case item[0] == itemUndefined:
		return []byte{itemNull}
	case item[0] >= itemFloat16:
		var f float64
		_ = decoder.Unmarshal(item, &f) // every float decodes
		if f == 0 {
			f = 0 // not -0
		}
		item, _ = encoder.Marshal(f)
		return item
	}
	var scratch [9]byte
	if head := appendHead(scratch[:0], major, n); len(head)+len(rest) < len(item) {
		return slices.Concat(head, rest)
	}
	return item
}

// sameKey reports whether two canonical keys decode to equal values.
func sameKey(a, b []byte) bool { return bytes.Equal(a, b) && string(a) != itemNaN }
