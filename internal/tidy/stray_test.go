package tidy_test

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// checkStrayFiles finds the backups and rejects that patch, merge tools and editors leave behind.
func checkStrayFiles(repo *tree) []string {
	stray := func(name string) bool {
		return slices.Contains([]string{".orig", ".rej", ".bak"}, path.Ext(name)) || strings.HasSuffix(name, "~")
	}
	var findings []string
	for _, name := range files(repo, stray) {
		findings = append(findings, name+": stray file; delete it")
	}
	return findings
}

func TestCheckStrayFiles(t *testing.T) {
	check(checkStrayFiles).run(t, []planted{
		{name: "similar names", tree: map[string]string{"a/orig.txt": "", "a/b.original": ""}},
		{
			name:  "leftovers",
			tree:  map[string]string{"a/a.go.orig": "", "a/b.go.rej": "", "c.md~": ""},
			wants: []string{"a/a.go.orig: stray file", "a/b.go.rej: stray file", "c.md~: stray file"},
		},
	})
}
