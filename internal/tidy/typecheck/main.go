// Command typecheck reports whether packages and their tests would compile on other
// platforms. It type-checks them and their dependencies from source, which is much
// faster than compiling for each platform.
//
//	go run ./internal/tidy/typecheck windows/amd64,darwin/arm64 work
//
// After the platforms come the arguments of go list. The exit status is 1 if something
// does not compile.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "typecheck: want platforms, such as windows/amd64,darwin/arm64, and packages")
		os.Exit(2)
	}
	code := 0
	for platform := range strings.SplitSeq(os.Args[1], ",") {
		if err := check(".", platform, os.Args[2:]); err != nil {
			fmt.Fprintf(os.Stderr, "typecheck: %s:\n%v\n", platform, err)
			code = 1
		}
	}
	os.Exit(code)
}

// A listed is a package as go list reports it. A package and its test variant have
// different import paths.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // from a path in the source to an import path, where they differ
	Standard        bool
	Module          *struct {
		Main      bool
		GoVersion string
		Replace   *struct{}
	}
}

// ours reports whether the package belongs to this repository.
func (p listed) ours() bool { return p.Module != nil && (p.Module.Main || p.Module.Replace != nil) }

// check returns the type errors, for platform, of the packages that go list finds
// in dir with args.
func check(dir, platform string, args []string) error {
	system, arch, _ := strings.Cut(platform, "/")
	list := exec.Command("go", append([]string{"list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard,Module"}, args...)...)
	list.Dir = dir
	list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	var problems bytes.Buffer
	list.Stderr = &problems
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w: %s", err, problems.Bytes())
	}
	c := checker{set: token.NewFileSet(), sizes: types.SizesFor("gc", arch), done: map[string]*types.Package{"unsafe": types.Unsafe}}
	for packages := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		switch err := packages.Decode(&p); {
		case errors.Is(err, io.EOF):
			return errors.Join(c.errs...)
		case err != nil:
			return fmt.Errorf("go list: %w", err)
		case p.ImportPath != "unsafe" && !strings.HasSuffix(p.ImportPath, ".test"): // skip the generated main packages of tests
			c.add(p)
		}
	}
}

// A checker type-checks packages in dependency order.
type checker struct {
	set   *token.FileSet
	sizes types.Sizes
	done  map[string]*types.Package
	errs  []error // only for this repository's packages
}

func (c *checker) add(p listed) {
	note := func(err error) {
		if p.ours() {
			c.errs = append(c.errs, err)
		}
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(c.set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			note(err)
			continue
		}
		files = append(files, file)
	}
	config := types.Config{
		Importer: importer{c.done, p.ImportMap}, Sizes: c.sizes, Error: note,
		IgnoreFuncBodies: !p.ours(), // dependencies are assumed to compile
	}
	if p.Module != nil && p.Module.GoVersion != "" {
		config.GoVersion = "go" + p.Module.GoVersion
	}
	path, _, _ := strings.Cut(p.ImportPath, " ")
	c.done[p.ImportPath], _ = config.Check(path, c.set, files, nil) // errors are collected by note
}

// An importer resolves one package's imports to packages that are already checked.
type importer struct {
	done  map[string]*types.Package
	paths map[string]string
}

// Import returns a package that was checked.
func (i importer) Import(path string) (*types.Package, error) {
	if other, ok := i.paths[path]; ok {
		path = other
	}
	if p := i.done[path]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("%s was not listed", path)
}
