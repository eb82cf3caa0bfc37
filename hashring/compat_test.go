package hashring_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

// The files in testdata/format1 were written by commit e74b9cd. Never regenerate
// them: a new format gets a new directory.
func TestFormat1RingsOpen(t *testing.T) {
	nodes := []hashring.Node{
		{ID: "a", Weight: 1},
		{ID: "b", Weight: 3, Zone: "eu", Meta: "b:7022"},
		{ID: "c\u00e9", Weight: 2, Zone: "us", Meta: "\xff\x00"},
	}
	tests := []struct {
		name        string
		options     hashring.Options
		fingerprint string
		owners      string // first letters of the owners of key-0, key-1, ...
	}{
		{"v1", hashring.Options{Layout: hashring.V1, Points: 40, Probes: 2}, "4ade4f6cae5771ff4d30c8dfaeee9d27", "cbabbbcabcbb"},
		{"clusterluck", hashring.Options{Layout: hashring.Clusterluck, Points: 3, Probes: 1}, "c72d68717acc5c3ca15220a3a2537068", "ccccbbbcccca"},
	}
	decoders := map[string]func(*hashring.Ring, []byte) error{
		".bin":  (*hashring.Ring).UnmarshalBinary,
		".json": (*hashring.Ring).UnmarshalJSON,
	}
	for _, tt := range tests {
		for ext, decode := range decoders {
			t.Run(tt.name+ext, func(t *testing.T) {
				data, err := os.ReadFile("testdata/format1/" + tt.name + ext)
				if err != nil {
					t.Fatal(err)
				}
				var r hashring.Ring
				if err := decode(&r, data); err != nil {
					t.Fatal(err)
				}
				if got := r.Options(); got != tt.options {
					t.Errorf("options %v, want %v", got, tt.options)
				}
				got := slices.SortedFunc(r.Nodes(), func(a, b hashring.Node) int { return strings.Compare(a.ID, b.ID) })
				if !slices.Equal(got, nodes) {
					t.Errorf("nodes %#v, want %#v", got, nodes)
				}
				if got := fmt.Sprintf("%x", r.Fingerprint()); got != tt.fingerprint {
					t.Errorf("fingerprint %s, want %s", got, tt.fingerprint)
				}
				for i, want := range tt.owners {
					if got, _ := r.Owner(fmt.Sprint("key-", i)); !strings.HasPrefix(got, string(want)) {
						t.Errorf("key-%d belongs to %q, want %c", i, got, want)
					}
				}
			})
		}
	}
}
