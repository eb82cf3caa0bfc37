package wire

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
)

// ToJSON returns the JSON for a body of any type, which [FromJSON] reads. Byte strings are in base64,
// and NaN and the infinities are strings. Members are sorted by name. The name for a map key that is a
// struct or an array is the key's own JSON.
//
// Keys of different types can have the same name, like 1 and "1". A string key then keeps its name,
// and the other key has its type appended, so that no entry is hidden.
func ToJSON(body []byte) ([]byte, error) {
	if err := checkPrintable(body); err != nil {
		return nil, fmt.Errorf("wire: convert to JSON: %w", err)
	}
	return printJSON(body), nil
}

// checkPrintable returns an error unless the other functions of this file can be applied to body.
func checkPrintable(body []byte) error {
	if err := decoder.Wellformed(body); err != nil {
		return err
	}
	if _, err := checkItem(body, 0, ItemsMax); err != nil {
		return err
	}
	_, err := checkKeyNesting(body, false)
	return err
}

// checkKeyNesting refuses a compound key inside another key. No Go map has one, and each level would double
// the escapes in its name. It returns the bytes after the first item of data.
func checkKeyNesting(data []byte, inKey bool) (rest []byte, err error) {
	if !isContainer(data[0]) {
		_, rest = splitItem(data)
		return rest, nil
	}
	major, n, rest := splitHead(data)
	if major == majorMap {
		n *= 2
	}
	for i := range n {
		isKey := major == majorMap && i%2 == 0
		if isKey && inKey && isContainer(rest[0]) {
			return nil, errors.New("a map key contains a map with compound keys")
		}
		if rest, err = checkKeyNesting(rest, inKey || isKey); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

func printJSON(item []byte) []byte {
	var p jsonPrinter
	p.scalars = json.NewEncoder(&p.text)
	p.scalars.SetEscapeHTML(false)
	p.item(item)
	return p.text.Bytes()
}

// A jsonPrinter collects the JSON of an item.
type jsonPrinter struct {
	text    bytes.Buffer
	scalars *json.Encoder // writes to text
}

// item prints one item, with all that it contains.
func (p *jsonPrinter) item(item []byte) {
	switch major, n, rest := splitHead(item); major {
	case majorArray:
		p.text.WriteByte('[')
		for i := range n {
			if i > 0 {
				p.text.WriteByte(',')
			}
			item, rest = splitItem(rest)
			p.item(item)
		}
		p.text.WriteByte(']')
	case majorMap:
		members := nameMembers(rest)
		p.text.WriteByte('{')
		for i, name := range slices.Sorted(maps.Keys(members)) {
			if i > 0 {
				p.text.WriteByte(',')
			}
			p.scalar(name)
			p.text.WriteByte(':')
			p.item(members[name].value)
		}
		p.text.WriteByte('}')
	default:
		p.scalar(printedScalar(decodeScalar(item)))
	}
}

func (p *jsonPrinter) scalar(v any) {
	_ = p.scalars.Encode(v)           // every result of printedScalar encodes
	p.text.Truncate(p.text.Len() - 1) // Encode ends the line
}

func decodeScalar(item []byte) (v any) {
	_ = decoder.Unmarshal(item, &v) // every valid scalar decodes
	return v
}

// printedScalar converts a decoded scalar to nil, a boolean, a string or a finite number.
func printedScalar(v any) any {
	switch v := v.(type) {
	case []byte:
		return base64.StdEncoding.EncodeToString(v)
	case big.Int: // an integer below -2^63; only a pointer to it has methods
		return &v
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	}
	return v
}

// A jsonMember is an encoded entry of a map.
type jsonMember struct{ key, value []byte }

// nameMembers returns the entries in the content of a map, by their names in JSON.
func nameMembers(content []byte) map[string]jsonMember {
	type other struct {
		name, keyType string
		jsonMember
	}

	// String keys get their names first, because they have precedence.
	members := make(map[string]jsonMember)
	var others []other // the entries whose keys are not strings
	for len(content) > 0 {
		var m jsonMember
		m.key, content = splitItem(content)
		m.value, content = splitItem(content)
		if major, _, text := splitHead(m.key); major == majorText {
			members[string(text)] = m
			continue
		}
		name, keyType := describeKey(m.key)
		others = append(others, other{name, keyType, m})
	}

	// The other keys take their names in a fixed order. If a name is taken, the key's type is appended to it. If that
	// name is taken too, a number is appended as well.
	slices.SortStableFunc(others, func(a, b other) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.keyType, b.keyType))
	})
	uses := make(map[string]int) // of each name with a type; NaN can be the key of any number of entries
	for _, o := range others {
		name := o.name
		for members[name].key != nil {
			name = fmt.Sprintf("%s (%s)", o.name, o.keyType)
			uses[name]++
			if n := uses[name]; n > 1 {
				name += fmt.Sprintf(" %d", n)
			}
		}
		members[name] = o.jsonMember
	}
	return members
}

// describeKey returns the name and the type of a map key that is not a string. Stored exports have both.
func describeKey(key []byte) (name, keyType string) {
	if isContainer(key[0]) {
		return string(printJSON(key)), "compound"
	}
	v := decodeScalar(key)
	name = fmt.Sprint(printedScalar(v))
	if key[0]&majorMask == majorBytes {
		return name, "cbor.ByteString"
	}
	return name, fmt.Sprintf("%T", v)
}
