package entity

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
)

// stableEscapes returns text, the JSON of v, with the escape sequences that stored hashes cover. They escape U+FFFD
// where it replaces invalid UTF-8, and do not escape U+2028 and U+2029 in the result of a MarshalJSON.
// The text does not show where such a character came from, so v is then encoded again.
//
// If that fails or changes anything else, it returns text, at the cost of one write of an equal document.
func stableEscapes(text []byte, v any) (stable []byte) {
	if !bytes.Contains(text, []byte("\ufffd")) && !bytes.Contains(text, []byte(`\u202`)) {
		return text
	}

	// The encoder panics when it passes marshalStable an unexported struct that is embedded with a tag.
	defer func() {
		if recover() != nil {
			stable = text
		}
	}()
	stable, err := jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false),
		jsonv2.WithMarshalers(jsonv2.MarshalToFunc(marshalStable)))

	escape := strings.NewReplacer("\ufffd", `\ufffd`, "\u2028", `\u2028`, "\u2029", `\u2029`).Replace
	if err != nil || escape(string(stable)) != escape(string(text)) {
		return text
	}
	return stable
}

// marshalStable writes the value at pointer if it is text or has keys of text. It leaves other values to the encoder.
func marshalStable(encoder *jsontext.Encoder, pointer any) error {
	switch v := pointer.(type) {
	case json.Marshaler, jsonv2.MarshalerTo, *json.Number:
		return errors.ErrUnsupported
	case encoding.TextMarshaler:
		text, err := v.MarshalText()
		if err != nil {
			return err
		}
		return encoder.WriteValue(stableQuote(string(text)))
	}

	switch v := reflect.ValueOf(pointer).Elem(); {
	case v.Kind() == reflect.String:
		return encoder.WriteValue(stableQuote(v.String()))
	case v.Kind() == reflect.Map && v.Type().Key().Kind() == reflect.String && !v.IsNil():
		return marshalStableMap(encoder, v)
	}
	return errors.ErrUnsupported
}

// marshalStableMap writes a map with string keys. The encoder would quote them again after it has sorted them.
func marshalStableMap(encoder *jsontext.Encoder, m reflect.Value) error {
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })

	if err := encoder.WriteToken(jsontext.BeginObject); err != nil {
		return err
	}
	for _, key := range keys {
		if err := encoder.WriteValue(stableQuote(key.String())); err != nil {
			return err
		}
		if err := jsonv2.MarshalEncode(encoder, m.MapIndex(key).Interface()); err != nil {
			return err
		}
	}
	return encoder.WriteToken(jsontext.EndObject)
}

// stableQuote returns s as a JSON string, with the escape sequences of stableEscapes.
func stableQuote(s string) []byte {
	text := []byte{'"'}
	var quoted []byte
	for i, r := range s {
		invalid := r == utf8.RuneError && !strings.HasPrefix(s[i:], "\ufffd")
		if invalid || r == '\u2028' || r == '\u2029' {
			text = fmt.Appendf(text, `\u%04x`, r)
			continue
		}
		quoted, _ = jsontext.AppendQuote(quoted[:0], s[i:i+utf8.RuneLen(r)]) // cannot fail: the character is valid
		text = append(text, quoted[1:len(quoted)-1]...)
	}
	return append(text, '"')
}
