package tidy_test

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// readsSettings matches code that reads the user's config directory or database.
var readsSettings = regexp.MustCompile(`(?m)^[^/\n]*\bos\.(UserConfigDir\(|Getenv\("DATABASE_URL"\))`)

// checkIsolation finds packages whose tests could read the user's settings, and do not run under
// testenv.Main. Those are the tests that link such code, and the integration tests, which run it.
func checkIsolation(repo *tree) []string {
	readers := settingsReaders(repo)
	exposed, isolated := make(map[string]bool), make(map[string]bool)
	for _, s := range repo.sources {
		// The tests of a tutorial must build in the reader's module, and never call its main.
		if !s.test || below(s.name, "examples/tutorials") {
			continue
		}
		dir := path.Dir(s.name)
		if readers[dir] || importsAny(s, readers) || below(dir, "integration") {
			exposed[dir] = true
		}
		if s.localName(project+"/internal/testenv") != "" && strings.Contains(s.text, "testenv.Main(m)") {
			isolated[dir] = true
		}
	}
	var findings []string
	for _, dir := range slices.Sorted(maps.Keys(exposed)) {
		if !isolated[dir] {
			findings = append(findings, dir+": the tests could read the user's settings: call testenv.Main(m) in TestMain")
		}
	}
	return findings
}

// settingsReaders returns the directories of the packages that read the user's settings, directly
// or through an import.
func settingsReaders(repo *tree) map[string]bool {
	readers := make(map[string]bool)
	var library []source
	for _, s := range repo.sources {
		if s.test || below(s.name, "internal/testenv") {
			continue
		}
		library = append(library, s)
		if strings.Contains(s.text, "os.") && readsSettings.MatchString(s.text) {
			readers[path.Dir(s.name)] = true
		}
	}
	for known := 0; known < len(readers); {
		known = len(readers)
		for _, s := range library {
			if importsAny(s, readers) {
				readers[path.Dir(s.name)] = true
			}
		}
	}
	return readers
}

// importsAny reports whether the file imports the package in one of the directories.
func importsAny(s source, dirs map[string]bool) bool {
	for _, spec := range s.file.Imports {
		dir, inProject := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), project+"/")
		if inProject && dirs[dir] {
			return true
		}
	}
	return false
}

func TestCheckIsolation(t *testing.T) {
	const (
		reader   = "package a\nvar url = os.Getenv(\"DATABASE_URL\")\n"
		importer = "package b\nimport \"" + project + "/a\"\n"
		isolated = "package a\nimport \"" + project + "/internal/testenv\"\nfunc TestMain(m *testing.M) { testenv.Main(m) }\n"
	)
	check(checkIsolation).run(t, []planted{
		{name: "an isolated reader", tree: map[string]string{"a/a.go": reader, "a/a_test.go": isolated}},
		{name: "a comment reads nothing", tree: map[string]string{"a/a.go": "// os.Getenv(\"DATABASE_URL\")\npackage a\n", "a/a_test.go": "package a\n"}},
		{
			name:  "a reader, its importer, and a test that imports it",
			tree:  map[string]string{"a/a.go": reader, "a/a_test.go": "package a\n", "b/b.go": importer, "b/b_test.go": "package b\n", "c/c_test.go": importer},
			wants: []string{"a: the tests could read", "b: the tests could read", "c: the tests could read"},
		},
	})
}
