package counter_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/counter"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Acknowledged increments must survive a crash, and a partial entry must be discarded.
func TestCounterSurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "counter.log")
	for life := range uint64(3) {
		k, err := transport.Start(t.Context(), transport.Config{ID: "a", Addr: "127.0.0.1:0", Insecure: true})
		if err != nil {
			t.Fatal(err)
		}
		server, err := counter.Start(k, dir)
		if err != nil {
			t.Fatal(err)
		}
		for i := range uint64(5) {
			got, err := genserver.Call[counter.Count](t.Context(), k, counter.Name, counter.Add, i)
			if want := (counter.Count{Token: i, Total: 5*life + i + 1}); err != nil || got != want {
				t.Errorf("life %d: %+v, %v; want %+v", life, got, err, want)
			}
		}
		k.Abort()
		if err := server.Stop(t.Context()); err != nil { // Windows cannot remove an open file
			t.Fatal(err)
		}
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString("+"); err != nil { // a partial entry
			t.Fatal(err)
		}
		f.Close()
	}
	tokens, err := counter.Tokens(dir)
	if want := []uint64{0, 1, 2, 3, 4, 0, 1, 2, 3, 4, 0, 1, 2, 3, 4}; err != nil || !slices.Equal(tokens, want) {
		t.Errorf("has the tokens %d, %v; want %d", tokens, err, want)
	}
}
