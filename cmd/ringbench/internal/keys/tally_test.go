package keys_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A tally must count as a set does, whether it keeps all keys in memory, spills them, or
// has to spill the spilled ones again.
func TestTallyIsExactInAnyMemory(t *testing.T) {
	const spec = "zipf:n=3000,s=0.7,distinct=1000"
	testenv.UseTempDir(t)
	set, err := source(t, spec, "", "").Load(t.Context(), keys.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, bytes := range []int64{0, 20_000, 2500} {
		want := make(map[string]keys.Count)
		for i := set.Len() - 1; i >= 0; i-- {
			key, _, _ := set.Record(i)
			want[set.At(i)] = keys.Count{Key: set.At(i), N: set.Count(key), First: i}
		}
		tally, err := source(t, spec, "", "").Tally(t.Context(), keys.Config{Seed: 1, Limits: keys.Limits{Bytes: bytes}})
		if err != nil {
			t.Fatal(err)
		}
		err = tally.Each(t.Context(), func(c keys.Count) {
			if c != want[c.Key] {
				t.Errorf("%d bytes: got %+v, want %+v", bytes, c, want[c.Key])
			}
			delete(want, c.Key)
		})
		tally.Close()
		if left, _ := os.ReadDir(os.TempDir()); err != nil || len(want) > 0 || len(left) > 0 || tally.Len() != set.Len() {
			t.Errorf("%d bytes: error %v, %d keys missing, %d files left, %d keys in all", bytes, err, len(want), len(left), tally.Len())
		}
	}
}

func TestLoadRefusesALargeFileBeforeFillingMemory(t *testing.T) {
	const limit = 8 << 20
	for _, tt := range []struct {
		distinct int
		refused  bool
	}{{300_000, true}, {100_000, false}} { // both start with 100,000 distinct keys
		var text strings.Builder
		for i := range 300_000 {
			fmt.Fprintf(&text, "key-%d\n", i%tt.distinct)
		}
		path := filepath.Join(t.TempDir(), "keys.txt")
		if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := source(t, "file:"+path, "", "").Load(t.Context(), keys.Config{Limits: keys.Limits{Bytes: limit}})
		if estimated := errors.Is(err, keys.ErrTooLarge) && strings.Contains(err.Error(), "about"); estimated != tt.refused || !tt.refused && err != nil {
			t.Errorf("%d distinct keys: got error %v, want a refusal by estimate: %v", tt.distinct, err, tt.refused)
		}
	}
}
