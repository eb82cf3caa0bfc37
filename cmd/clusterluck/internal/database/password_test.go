package database

import (
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestRedact(t *testing.T) {
	for _, tt := range []struct{ name, input, message, want string }{
		{"whole", "postgres://app:secret@db/shop", "got postgres://app:secret@db/shop", "got postgres://app:xxxxx@db/shop"},
		{"one character", "postgres://app:s@db", "postgres://app:s@db is slow", "postgres://app:xxxxx@db is slow"},
		{"same as the user", "postgres://postgres:postgres@db", "postgres://postgres:postgres@db", "postgres://postgres:xxxxx@db"},
		{"shortened", "mysql://app:secret@db/shop", "mysql://app:s...t@db/shop", "mysql://app:xxxxx...xxxxx@db/shop"},
		{"MySQL", "app:secret@tcp(db)/shop", "app:secret@tcp(db)/shop", "app:xxxxx@tcp(db)/shop"},
		{"parameter", "host=db password=secret", "host=db password=secret: no file", "host=db password=xxxxx: no file"},
		{"unrelated message", "postgres://app:password@db", "it exposes the password", "it exposes the password"},
		{"no password", "postgres://app@db:5432/shop", "postgres://app@db:5432/shop", "postgres://app@db:5432/shop"},
		{"key", "user:ann@example.com", "user:ann@example.com has no state", "user:ann@example.com has no state"},
		{"replica", "web@10.0.0.7:7022", "web@10.0.0.7:7022", "web@10.0.0.7:7022"},
	} {
		if got := Redact(tt.message, []string{tt.input}); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// FuzzRedact puts any characters into a password, and repeats the source in the ways of error messages.
func FuzzRedact(f *testing.F) {
	for _, middle := range []string{"", "@", "/", ":", " ", `"`, `\`, "\n", "\xff", "://", "password=", strings.Repeat("a~", 30)} {
		f.Add(middle)
	}
	f.Fuzz(func(t *testing.T, middle string) {
		for _, format := range []string{"postgres://app:_@db/shop", "app:_@tcp(db)/shop", "host=db password=_ port=1234"} {
			source := strings.Replace(format, "_", "~"+middle+"~", 1)
			for _, message := range []string{source, strconv.Quote(source), cli.Safe(source), source[:len(source)/2]} {
				if got := Redact(message, []string{source}); strings.Contains(got, "~") {
					t.Errorf("%q shows as %q", source, got)
				}
			}
		}
	})
}
