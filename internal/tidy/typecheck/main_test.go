package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The check must find errors in platform-specific files, in tests, and across
// packages, and must accept correct code.
func TestTypeCheck(t *testing.T) {
	if !testenv.Long() {
		t.Skip("type-checks the standard library for each platform; run with -long")
	}
	t.Setenv("GOWORK", "off")
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":         "module example.com/a\n\ngo 1.27\n",
		"a.go":           "package a\n\nimport (\n\t\"errors\"\n\n\t\"example.com/a/b\"\n)\n\nvar Err = errors.New(b.Name)\n",
		"a_windows.go":   "package a\n\nvar wrong int = \"windows\"\n",
		"b/b_linux.go":   "package b\n\nconst Name = \"b\"\n",
		"b/b_windows.go": "package b\n\nconst Name = \"b\"\n",
		"b/b_darwin.go":  "package b\n\nconst Name = 1\n",
		"b/b_test.go":    "package b_test\n\nimport \"example.com/a/b\"\n\nvar _ = [64]int{}[len(b.Name)<<(^uint(0)>>63*8)]\n",
	} {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for platform, wants := range map[string][]string{
		"linux/386":    nil,
		"windows/386":  {"a_windows.go:3:"},
		"darwin/amd64": {"a.go:9:", "b_test.go:5:"},
	} {
		err := check(dir, platform, []string{"./..."})
		if (err == nil) != (wants == nil) {
			t.Errorf("%s: %v, want %q", platform, err, wants)
		}
		for _, want := range wants {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", platform, err, want)
			}
		}
	}
}
