// Package keystest builds key sets for tests.
package keystest

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
)

// Generate returns the keys of a generator spec such as "seq:n=9", with seed 1.
func Generate(t testing.TB, spec string) *keys.Set {
	t.Helper()
	return load(t, spec, "", "", "")
}

// Read returns the keys in text. See [keys.ParseFormat] for the other arguments.
func Read(t testing.TB, text, format, timeField string) *keys.Set {
	t.Helper()
	return load(t, "-", text, format, timeField)
}

// Tally returns a tally of the keys of a set, or nil if set is nil.
func Tally(t testing.TB, set *keys.Set) *keys.Tally {
	t.Helper()
	if set == nil {
		return nil
	}
	lines, _ := keys.ParseFormat("lines", "")
	source, _ := keys.Parse("-", lines)
	tally, err := source.Tally(t.Context(), keys.Config{Stdin: strings.NewReader(strings.Join(slices.Collect(set.All()), "\n"))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tally.Close)
	return tally
}

func load(t testing.TB, spec, text, format, timeField string) *keys.Set {
	t.Helper()
	f, err := keys.ParseFormat(format, timeField)
	if err != nil {
		t.Fatal(err)
	}
	source, err := keys.Parse(spec, f)
	if err != nil {
		t.Fatal(err)
	}
	set, err := source.Load(t.Context(), keys.Config{Seed: 1, Stdin: strings.NewReader(text)})
	if err != nil {
		t.Fatal(err)
	}
	return set
}
