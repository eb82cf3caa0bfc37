package sqlbase

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	replacement = string(unicode.ReplacementChar)

	// escapeLen is the length of a JSON escape sequence with four hexadecimal digits.
	escapeLen = len(`\u0000`)
)

// Rejected returns the error of a write whose document the database has refused. It has had no effect.
func Rejected(err error) error { return fmt.Errorf("%w: %w", entity.ErrDocument, err) }

func checkDocument(doc []byte) error {
	if len(doc) > 0 && !json.Valid(doc) {
		return Rejected(errors.New("invalid JSON"))
	}
	return nil
}

// PrepareDocuments reports whether a bulk write of records must also write their documents. It creates the
// table only if one of them has a document.
func PrepareDocuments(ctx context.Context, records []entity.StoredRecord,
	exists func(context.Context) (bool, error), enable func(context.Context) error,
) (needed bool, err error) {
	for _, r := range records {
		if err := checkDocument(r.Document); err != nil {
			return false, err
		}
		needed = needed || len(r.Document) > 0
	}
	if !needed {
		return exists(ctx)
	}
	err = enable(ctx)
	return err == nil, err
}

// CleanDocument returns a copy of valid JSON that every database accepts. U+FFFD replaces U+0000,
// unpaired surrogates and invalid UTF-8. The result for null is empty.
func CleanDocument(doc []byte) []byte {
	if len(doc) == 0 || string(bytes.TrimSpace(doc)) == "null" {
		return nil
	}
	doc = bytes.ToValidUTF8(doc, []byte(replacement))
	for rest := doc; ; {
		i := bytes.IndexByte(rest, '\\')
		if i < 0 {
			return doc
		}
		rest = rest[i:]
		r := escapedRune(rest)
		skip := escapeLen
		switch {
		case r < 0:
			skip = min(2, len(rest)) // the second byte may be a backslash
		case utf16.DecodeRune(r, escapedRune(rest[escapeLen:])) != unicode.ReplacementChar:
			skip = 2 * escapeLen
		case r == 0, utf16.IsSurrogate(r):
			copy(rest[2:], "fffd")
		}
		rest = rest[skip:]
	}
}

// escapedRune returns the value of the hexadecimal escape sequence at the start of text, or -1.
func escapedRune(text []byte) rune {
	if len(text) < escapeLen || text[0] != '\\' || text[1] != 'u' {
		return -1
	}
	r, err := strconv.ParseUint(string(text[2:escapeLen]), 16, 16)
	if err != nil {
		return -1
	}
	return rune(r)
}

// Text returns a kind or a key as the text that a table of documents holds. U+FFFD replaces U+0000 and
// invalid UTF-8.
func Text(name string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(name, replacement), "\x00", replacement)
}
