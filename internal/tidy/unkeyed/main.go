// Command unkeyed reports the changes that break struct literals without field names,
// which apidiff ignores. Callers can write such a literal for any struct whose fields
// are all exported.
//
//	go run ./internal/tidy/unkeyed OLD NEW
//
// OLD and NEW are checkouts of the repository. The command prints a line for each field
// that such a struct of OLD has gained in NEW, and for each struct whose fields have
// changed their order. The exit status is 0 unless a checkout cannot be read.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const project = "github.com/clusterluck/clusterluck"

// libraries are the directories whose public packages callers import.
var libraries = []string{"hashring", "vectorclock", "transport", "membership", "observe"}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: unkeyed OLD NEW")
		os.Exit(2)
	}
	before, errBefore := readStructs(os.Args[1])
	after, errAfter := readStructs(os.Args[2])
	if err := errors.Join(errBefore, errAfter); err != nil {
		fmt.Fprintln(os.Stderr, "unkeyed:", err)
		os.Exit(1)
	}
	for _, line := range changes(before, after) {
		fmt.Println(line)
	}
}

// structs maps each exported struct type, such as "hashring.Node", to the names of its fields.
type structs map[string][]string

// changes returns the changes that break an unkeyed literal. It leaves removed types and
// fields to apidiff.
func changes(before, after structs) []string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(before)) {
		old := before[name]
		hidden := slices.ContainsFunc(old, func(field string) bool { return !token.IsExported(field) })
		// The literal T{} stays valid when an empty struct gains a field.
		if hidden || len(old) == 0 {
			continue
		}
		var kept []string
		for _, field := range after[name] {
			if slices.Contains(old, field) {
				kept = append(kept, field)
			} else {
				lines = append(lines, name+"."+field+": added")
			}
		}
		if len(kept) == len(old) && !slices.Equal(kept, old) {
			lines = append(lines, name+": fields reordered")
		}
	}
	return lines
}

// readStructs returns the structs of a checkout's public packages, including those that
// a package exports through an alias.
func readStructs(root string) (structs, error) {
	dirs, err := publicDirs(root)
	if err != nil {
		return nil, err
	}
	l := &loader{root: root, set: token.NewFileSet(), loaded: make(map[string]*types.Package)}
	all := make(structs)
	for _, dir := range dirs {
		pkg, err := l.Import(project + "/" + dir)
		if err != nil {
			return nil, err
		}
		for _, name := range pkg.Scope().Names() {
			typeName, ok := pkg.Scope().Lookup(name).(*types.TypeName)
			if !ok || !typeName.Exported() {
				continue
			}
			if s, ok := typeName.Type().Underlying().(*types.Struct); ok {
				for field := range s.Fields() {
					all[dir+"."+name] = append(all[dir+"."+name], field.Name())
				}
			}
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no exported struct", root)
	}
	return all, nil
}

// publicDirs returns the directories of a checkout's public packages.
func publicDirs(root string) ([]string, error) {
	var dirs []string
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() || name == "." {
			return err
		}
		top, _, _ := strings.Cut(name, "/")
		if base := path.Base(name); !slices.Contains(libraries, top) || base == "internal" || base == "testdata" {
			return fs.SkipDir
		}
		if p, _ := build.ImportDir(filepath.Join(root, name), 0); len(p.GoFiles) > 0 {
			dirs = append(dirs, name)
		}
		return nil
	})
	return dirs, err
}

// A loader reads the declarations of a checkout's packages from source. It needs no
// compiler and no other module, because only the names of fields matter.
type loader struct {
	root   string
	set    *token.FileSet
	loaded map[string]*types.Package
}

// Import implements [types.Importer] for the project's own packages.
func (l *loader) Import(importPath string) (*types.Package, error) {
	if pkg := l.loaded[importPath]; pkg != nil {
		return pkg, nil
	}
	dir, ok := strings.CutPrefix(importPath, project+"/")
	if !ok {
		return nil, errors.New("not a package of the project")
	}
	p, err := build.ImportDir(filepath.Join(l.root, dir), 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(l.set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	// The types of other projects are unknown, so errors are expected. Checking continues after them.
	config := types.Config{Importer: l, IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := config.Check(importPath, l.set, files, nil)
	l.loaded[importPath] = pkg
	return pkg, nil
}
