package tidy_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// A tree is a repository, read once for all checks.
type tree struct {
	fs.FS
	sources []source
	pages   []page
	broken  []string // findings: Go files that do not parse
}

// load reads a tree.
func load(fsys fs.FS) *tree {
	t := &tree{FS: fsys}
	t.sources, t.broken = sources(fsys)
	t.pages = pages(fsys)
	return t
}

// A check returns its findings in a tree, each as "path:line: message".
type check func(*tree) []string

// treeRules are the checks that only read files.
var treeRules = []struct {
	name  string
	check check
}{
	{"Go files parse", func(t *tree) []string { return t.broken }},
	{"packages import what their rule allows", checkImports},
	{"packages without a clock take the time as an argument", checkClock},
	{"nodes do not draw from the global source of math/rand", checkRandom},
	{"Go files and functions are short", checkSizes},
	{"Go code is ASCII", checkASCII},
	{"packages and exported names have doc comments", checkDocs},
	{"no init functions", checkInit},
	{"no files are left from patches, merges or editors", checkStrayFiles},
	{"fields of a component are private to its files", checkFields},
	{"no test skips or sleeps", checkTests},
	{"tests are isolated from the user's settings", checkIsolation},
	{"links in documents resolve", checkLinks},
	{"pictures are small and have alternative text", checkPictures},
	{"the index lists every page", checkIndex},
	{"pages named in code and deployment files exist", checkReferences},
	{"pages named by releases still exist", checkReleasedReferences},
	{"published comments link to the pages that they cite", checkPackageLinks},
	{"every alert links to its instructions", checkRunbooks},
	{"paths in documents exist", checkPaths},
	{"commands in documents name what exists", checkCommands},
	{"Go blocks in documents are tested examples", checkBlocks},
	{"benchmark summaries agree with the generated tables", checkFigures},
}

func TestTree(t *testing.T) {
	dir := repository(t)
	repo := load(os.DirFS(dir))
	for _, rule := range treeRules {
		t.Run(rule.name, func(t *testing.T) {
			for _, finding := range rule.check(repo) {
				t.Error(finding)
			}
		})
	}
}

// repository returns the root of the root module.
func repository(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err != nil {
		t.Fatalf("no go.mod two levels up: %v", err)
	}
	return dir
}

// whole reports whether fsys is the whole repository rather than the root module
// alone. A module cache holds the root with its go.work, but no directory of
// another module.
func whole(fsys fs.FS) bool {
	return exists(fsys, "go.work") && slices.ContainsFunc(modules[1:], func(m module) bool { return exists(fsys, m.dir) })
}

// exists reports whether name is a file or a directory of fsys.
func exists(fsys fs.FS, name string) bool {
	_, err := fs.Stat(fsys, name)
	return err == nil
}

// missing reports whether name should be in fsys but is not. If only the root
// module is present, the files of other modules do not count as missing.
func missing(fsys fs.FS, name string) bool {
	return !exists(fsys, name) && (whole(fsys) || moduleOf(name).dir == ".")
}

// moduleOf returns the row of the module that holds the file or directory.
func moduleOf(name string) module {
	best := modules[0]
	for _, m := range modules[1:] {
		if below(name, m.dir) {
			best = m
		}
	}
	return best
}

// below reports whether name is dir or below it.
func below(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, dir+"/")
}

// files returns the files of fsys that keep accepts, in order.
func files(fsys fs.FS, keep func(name string) bool) []string {
	var names []string
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && d.Name() == ".git":
			return fs.SkipDir
		case d.Type().IsRegular() && keep(name):
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		panic(fmt.Sprintf("walk: %v", err)) // the tests' own file systems do not fail
	}
	return names
}

// read returns the text of a file that files listed.
func read(fsys fs.FS, name string) string {
	b, err := fs.ReadFile(fsys, name)
	if err != nil {
		panic(fmt.Sprintf("read %s: %v", name, err))
	}
	return string(b)
}

// A source is one parsed Go file.
type source struct {
	name      string
	text      string
	set       *token.FileSet
	file      *ast.File
	test      bool
	generated bool
}

var generatedLine = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)

// sources parses the Go files of fsys, ignoring build tags and skipping testdata. A
// file that does not parse is a finding.
func sources(fsys fs.FS) (parsed []source, findings []string) {
	names := files(fsys, func(name string) bool {
		return path.Ext(name) == ".go" && !strings.Contains("/"+name, "/testdata/")
	})
	for _, name := range names {
		s := source{name: name, text: read(fsys, name), set: token.NewFileSet()}
		file, err := parser.ParseFile(s.set, name, s.text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			findings = append(findings, fmt.Sprintf("%s: %v", name, err))
			continue
		}
		s.file = file
		s.test = strings.HasSuffix(name, "_test.go")
		s.generated = generatedLine.MatchString(s.text)
		parsed = append(parsed, s)
	}
	return parsed, findings
}

// at formats a finding at a position in the source.
func (s source) at(pos token.Pos, format string, args ...any) string {
	return fmt.Sprintf("%s:%d: %s", s.name, s.set.Position(pos).Line, fmt.Sprintf(format, args...))
}

// localName returns the name under which the file imports path, or "".
func (s source) localName(importPath string) string {
	for _, spec := range s.file.Imports {
		if strings.Trim(spec.Path.Value, `"`) != importPath {
			continue
		}
		if spec.Name != nil {
			return spec.Name.Name
		}
		return path.Base(strings.TrimSuffix(importPath, "/v2"))
	}
	return ""
}

func TestBroken(t *testing.T) {
	check(func(t *tree) []string { return t.broken }).run(t, []planted{
		{
			name:  "a file that does not parse, and data that need not",
			tree:  map[string]string{"hashring/a.go": "packag hashring", "a/testdata/b.go": "packag b"},
			wants: []string{"hashring/a.go: hashring/a.go:1:1: expected 'package'"},
		},
	})
}

// A planted is a test case: a tree, and a prefix of each expected finding, in
// order. A case without wants must have no findings.
type planted struct {
	name  string
	tree  map[string]string
	wants []string
}

// run runs the check on each planted tree.
func (c check) run(t *testing.T, cases []planted) {
	t.Helper()
	for _, tt := range cases {
		t.Run(tt.name, func(t *testing.T) {
			fsys := fstest.MapFS{}
			for name, text := range tt.tree {
				fsys[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
			}
			compare(t, c(load(fsys)), tt.wants)
		})
	}
}

// compare checks that findings and wants have the same length, and that each
// finding starts with its want.
func compare(t *testing.T, findings, wants []string) {
	t.Helper()
	for i := range max(len(findings), len(wants)) {
		switch {
		case i >= len(wants):
			t.Errorf("finding %q, want none", findings[i])
		case i >= len(findings):
			t.Errorf("no finding, want %q", wants[i])
		case !strings.HasPrefix(findings[i], wants[i]):
			t.Errorf("finding %q, want %q", findings[i], wants[i])
		}
	}
}
