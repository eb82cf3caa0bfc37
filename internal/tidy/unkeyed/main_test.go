package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestChanges(t *testing.T) {
	tests := []struct {
		name, before, after string
		want                []string
	}{
		{"no change", "type T struct{ A, B int }", "type T struct{ A, B int }", nil},
		{"a new field", "type T struct{ A int }", "type T struct{ A, B int }", []string{"hashring.T.B: added"}},
		{"a new unexported field", "type T struct{ A int }", "type T struct{ A, b int }", []string{"hashring.T.b: added"}},
		{"a generic type", "type T[X any] struct{ A X }", "type T[X any] struct{ A, B X }", []string{"hashring.T.B: added"}},
		{"an embedded type of another project", "type T struct{ A int }", "type T struct{ A int; time.Time }", []string{"hashring.T.Time: added"}},
		{"an alias of an internal type", "type T = x.Old", "type T = x.New", []string{"hashring.T.B: added"}},
		{"another order", "type T struct{ A, B int }", "type T struct{ B, A int }", []string{"hashring.T: fields reordered"}},
		{"callers had to name the fields", "type T struct{ A, _ int }", "type T struct{ A, B, _ int }", nil},
		{"an empty struct", "type T struct{}", "type T struct{ A int }", nil},
		{"an unexported type", "type t struct{ A int }", "type t struct{ A, B int }", nil},
		{"a new type", "", "type T struct{ A int }", nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := changes(structsOf(t, tt.before), structsOf(t, tt.after)); !slices.Equal(got, tt.want) {
				t.Errorf("changes = %q, want %q", got, tt.want)
			}
		})
	}
}

// A wrong path must not pass as a checkout without changes.
func TestReadStructsRejectsAnEmptyDirectory(t *testing.T) {
	if all, err := readStructs(t.TempDir()); err == nil {
		t.Errorf("readStructs = %v, want an error", all)
	}
}

// structsOf reads a checkout whose package hashring has the given declaration.
func structsOf(t *testing.T, declaration string) structs {
	t.Helper()
	root := t.TempDir()
	for name, text := range map[string]string{
		"hashring/a.go":            "package hashring\nimport \"time\"\nimport \"" + project + "/hashring/internal/x\"\n" + declaration,
		"hashring/node.go":         "package hashring\ntype Node struct{ ID string }",
		"hashring/internal/x/x.go": "package x\ntype Old struct{ A int }\ntype New struct{ A, B int }\n" + declaration,
	} {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	all, err := readStructs(root)
	if err != nil {
		t.Fatal(err)
	}
	return all
}
