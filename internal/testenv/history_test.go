package testenv_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestKeepHistoryWritesAFile(t *testing.T) {
	testenv.UseTempDir(t)
	t.Run("seed=7", func(t *testing.T) { testenv.KeepHistory(t, "crash n2", "the delays") })

	files := testenv.Must(filepath.Glob(filepath.Join(os.TempDir(), "clusterluck-*seed-7-*.txt")))
	if len(files) != 1 {
		t.Fatalf("got the files %q, want one", files)
	}
	text := string(testenv.Must(os.ReadFile(files[0])))
	for _, want := range []string{"seed=7", "crash n2", "goroutines", "the delays"} {
		if !strings.Contains(text, want) {
			t.Errorf("the file lacks %q:\n%s", want, text)
		}
	}
}
