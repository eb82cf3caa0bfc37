package tidy_test

import (
	"fmt"
	"go/ast"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// checkCommands finds documented commands that name a missing package, file,
// module, make target or test. Paths are relative to the repository's root, until a
// cd changes the directory.
func checkCommands(repo *tree) []string {
	targets := makeTargets(repo)
	var findings []string
	for _, p := range repo.pages {
		for _, b := range p.commands() {
			dir := "."
			for i, line := range b.lines {
				for _, words := range shellCommands(line) {
					// TestTutorialPages in examples/pages runs a tutorial's other commands.
					if p.tutorial() && !strings.HasPrefix(line, "go get ") {
						continue
					}
					if words[0] == "cd" && len(words) == 2 {
						dir = path.Join(dir, words[1])
					}
					for _, what := range checkCommand(repo, targets, dir, words) {
						findings = append(findings, fmt.Sprintf("%s:%d: %s", p.name, b.line+i, what))
					}
				}
			}
		}
	}
	return findings
}

var (
	commandSpan = regexp.MustCompile("`((?:cd|go|make) [^`]+)`")
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s;|&()'"])+|[;|&()]`)
	shellPrompt = regexp.MustCompile(`^\s*\$\s+`)
	shellNote   = regexp.MustCompile(`(^|\s)#.*$`)
	assignment  = regexp.MustCompile(`^[A-Z_]+=`)
	makeTarget  = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):`)
	testPattern = regexp.MustCompile(`-(run|bench|fuzz)[= ](\S*)`)
)

// commands returns the shell blocks of the page, and each command in
// backquotes as a block of its own.
func (p page) commands() (all []block) {
	for _, b := range p.blocks {
		if b.lang == "sh" {
			all = append(all, b)
		}
	}
	for i, line := range p.prose {
		for _, m := range commandSpan.FindAllStringSubmatch(line, -1) {
			all = append(all, block{line: i + 1, lang: "sh", lines: m[1:]})
		}
	}
	return all
}

// shellCommands splits a line into commands, and each command into words. It
// supports only quotes that close on the same line, which is enough for the
// documentation.
func shellCommands(line string) [][]string {
	line = shellNote.ReplaceAllString(shellPrompt.ReplaceAllString(line, ""), "")
	commands := [][]string{nil}
	for _, word := range shellWord.FindAllString(line, -1) {
		last := &commands[len(commands)-1]
		switch {
		case strings.Contains(";|&()", word):
			commands = append(commands, nil)
		case len(*last) > 0 || !assignment.MatchString(word):
			*last = append(*last, strings.Trim(word, `'"`))
		}
	}
	return slices.DeleteFunc(commands, func(words []string) bool { return len(words) == 0 })
}

// makeTargets returns the targets of the Makefile.
func makeTargets(fsys fs.FS) map[string]bool {
	targets := map[string]bool{}
	if exists(fsys, "Makefile") {
		for _, m := range makeTarget.FindAllStringSubmatch(read(fsys, "Makefile"), -1) {
			targets[m[1]] = true
		}
	}
	return targets
}

// checkCommand returns a finding for each missing item that a command names.
func checkCommand(repo *tree, targets map[string]bool, dir string, words []string) (findings []string) {
	switch {
	case words[0] == "go":
		return checkGo(repo, dir, words[1:])
	case words[0] == "make":
		for _, word := range words[1:] {
			if !targets[word] && !strings.Contains(word, "=") {
				findings = append(findings, fmt.Sprintf("make %s: no such target", word))
			}
		}
	case strings.Contains(words[0], "/") && missing(repo, path.Join(dir, words[0])):
		findings = append(findings, words[0]+": no such file")
	}
	return findings
}

// checkGo is like checkCommand for the arguments of the go command.
func checkGo(repo *tree, dir string, args []string) (findings []string) {
	if len(args) > 1 && args[0] == "-C" {
		dir = path.Join(dir, args[1])
		if missing(repo, dir) {
			return []string{fmt.Sprintf("go -C %s: no such folder", args[1])}
		}
		args = args[2:]
	}
	program := false
	for _, word := range args {
		modfile, isModfile := strings.CutPrefix(word, "-modfile=")
		module, isModule := strings.CutPrefix(word, project)
		switch {
		case isModfile && missing(repo, path.Join(dir, modfile)):
			findings = append(findings, word+": no such file")
		case program: // in the program's own arguments, check only repository paths
			file := path.Join(dir, word)
			if top, _, _ := strings.Cut(file, "/"); strings.Contains(word, "/") && exists(repo, top) && missing(repo, file) {
				findings = append(findings, file+": no such file")
			}
		case strings.HasPrefix(word, "./"):
			program = args[0] == "run"
			findings = append(findings, checkPackage(repo, path.Join(dir, word))...)
		case isModule:
			module, _, _ = strings.Cut(strings.TrimPrefix(module, "/"), "@")
			findings = append(findings, checkPackage(repo, path.Clean(module))...)
		}
	}
	if len(args) > 0 && args[0] == "test" {
		findings = append(findings, checkPatterns(repo, dir, strings.Join(args[1:], " "))...)
	}
	return findings
}

// checkPackage returns a finding unless dir exists and contains Go files. For a
// pattern "x/...", only x must exist.
func checkPackage(fsys fs.FS, dir string) []string {
	tree, isTree := packageTree(dir)
	if !exists(fsys, tree) {
		if missing(fsys, tree) {
			return []string{dir + ": no such package"}
		}
		return nil
	}
	found, err := fs.Glob(fsys, path.Join(tree, "*.go"))
	if len(found) == 0 && !isTree && tree != "." || err != nil {
		return []string{dir + ": no Go files"}
	}
	return nil
}

// packageTree returns x for a pattern "x/...", and whether it is one.
func packageTree(pattern string) (dir string, isTree bool) {
	dir, isTree = strings.CutSuffix(pattern, "...")
	return path.Clean(dir), isTree
}

// checkPatterns finds go test patterns that match no function in the named
// packages, in which case go test runs nothing and exits with 0. It skips packages
// outside the repository, and the pattern "work".
func checkPatterns(repo *tree, dir, args string) (findings []string) {
	var packages []string
	for word := range strings.FieldsSeq(testPattern.ReplaceAllString(args, "")) {
		if word == "." || word == "work" || strings.Contains(word, "/") {
			packages = append(packages, path.Join(dir, word))
		}
	}
	if len(packages) == 0 {
		packages = []string{dir}
	}
	var names []string
	for _, pattern := range packages {
		if tree, _ := packageTree(pattern); !exists(repo, tree) {
			return nil
		}
		names = append(names, testNames(repo, pattern)...)
	}
	kinds := map[string]string{"run": "^(Test|Fuzz|Example)", "bench": "^Benchmark", "fuzz": "^Fuzz"}
	for _, m := range testPattern.FindAllStringSubmatch(args, -1) {
		top, _, _ := strings.Cut(m[2], "/") // the rest selects subtests
		chosen, err := regexp.Compile(top)
		if err != nil {
			findings = append(findings, fmt.Sprintf("%s: %v", m[0], err))
			continue
		}
		kind := regexp.MustCompile(kinds[m[1]])
		matches := func(name string) bool { return kind.MatchString(name) && chosen.MatchString(name) }
		if top != "^$" && !slices.ContainsFunc(names, matches) {
			findings = append(findings, fmt.Sprintf("%s: matches nothing in %s", m[0], strings.Join(packages, " ")))
		}
	}
	return findings
}

// testNames returns the functions in the test files of a package, or for a
// pattern "x/..." of x and all below it in the same module.
func testNames(repo *tree, pattern string) (names []string) {
	tree, isTree := packageTree(pattern)
	for _, s := range repo.sources {
		dir := path.Dir(s.name)
		inTree := isTree && (tree == "." || below(dir, tree)) && moduleOf(dir).dir == moduleOf(tree).dir
		if !s.test || dir != tree && !inTree {
			continue
		}
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil {
				names = append(names, f.Name.Name)
			}
		}
	}
	return names
}

func TestCheckCommands(t *testing.T) {
	tree := func(page string) map[string]string {
		return map[string]string{
			"go.work": "", "hashring/a.go": "", "cmd/ringbench/main.go": "", "bench/cmd/compare/main.go": "",
			"tools/go.mod": "", "scripts/x.sh": "", "Makefile": "test:\n\tgo test work\nlong-run: test\n", "docs/a.md": page,
		}
	}
	check(checkCommands).run(t, []planted{
		{
			name: "commands that name what exists",
			tree: tree("```sh\n# go run ./no\n$ go run ./cmd/ringbench run --keys ./no # go run ./no\ngo test work && go vet ./...\n" +
				"go -C bench run ./cmd/compare -only ring | tee ./out\nGOWORK=off go tool -modfile=tools/go.mod staticcheck ./hashring\n" +
				"go get " + project + "/hashring@latest\nmake test long-run N=3\nscripts/x.sh v1\ncd bench\ngo run ./cmd/compare\n```\n" +
				"```text\ngo run ./no\n```\n"),
		},
		{
			name: "commands that do not",
			tree: tree("```sh\ngo run ./cmd/no\ngo test ./hashring ./ringhash/...\ngo -C benches run ./cmd/compare\ngo -C bench run ./cmd/hashring\n" +
				"go get " + project + "/ring@latest\nmake tests\nscripts/y.sh\ngo tool -modfile=tool/go.mod x\ngo vet ./scripts\ncd bench\ngo run ./cmd/ringbench\ngo run ./cmd/compare -md ../hashring/a.md\n```\n"),
			wants: []string{
				"docs/a.md:2: cmd/no: no such package", "docs/a.md:3: ringhash/...: no such package",
				"docs/a.md:4: go -C benches: no such folder", "docs/a.md:5: bench/cmd/hashring: no such package",
				"docs/a.md:6: ring: no such package", "docs/a.md:7: make tests: no such target",
				"docs/a.md:8: scripts/y.sh: no such file", "docs/a.md:9: -modfile=tool/go.mod: no such file",
				"docs/a.md:10: scripts: no Go files", "docs/a.md:12: bench/cmd/ringbench: no such package",
				"docs/a.md:13: hashring/a.md: no such file",
			},
		},
		{
			name: "commands in backquotes",
			tree: tree("`go run ./cmd/ringbench run`, `go run`, `cd bench && go run ./cmd/compare`, `make test`, `go run ./cmd/no\n" +
				"`go run ./cmd/no`, `go vet ./hashring` and `make tests`\n`cd bench && go run ./cmd/ringbench`\n"),
			wants: []string{
				"docs/a.md:2: cmd/no: no such package", "docs/a.md:2: make tests: no such target",
				"docs/a.md:3: bench/cmd/ringbench: no such package",
			},
		},
	})
}

func TestCheckPatterns(t *testing.T) {
	tree := func(page string) map[string]string {
		return map[string]string{
			"go.work": "", "docs/a.md": page,
			"hashring/a_test.go":       "package a\nfunc TestGolden() {}\nfunc BenchmarkOwner() {}\nfunc (T) TestMethod() {}\n",
			"hashring/a.go":            "package a\nfunc TestHelper() {}\n",
			"transport/wire/a_test.go": "package a\nfunc FuzzFrame() {}\nfunc ExampleFrame() {}\n",
		}
	}
	check(checkCommands).run(t, []planted{
		{
			name: "patterns that match",
			tree: tree("`go test ./hashring -run Golden -update`\n```sh\ngo test -run '^$' -bench 'Seal|Owner/nodes=(1|2)$' -count 3 ./hashring\n" +
				"go test -run=Golden ./...\ngo -C transport test -run Example -fuzz Frame ./...\ncd transport/wire\ngo test -run Fuzz\n" +
				"go test -bench Verification crypto/ed25519\ngo test -run Golden work\n```\n"),
		},
		{
			name: "patterns that match nothing",
			tree: tree("`go test -run '^$' -bench Refuse ./hashring`\n`go test -run 'Owner|Method|Helper' ./hashring`\n" +
				"`go test -run Frame ./...`\n`go -C transport test -bench . ./wire`\n`go test -run '(' ./hashring`\n"),
			wants: []string{
				"docs/a.md:1: -bench Refuse: matches nothing in hashring", "docs/a.md:2: -run Owner|Method|Helper: matches nothing",
				"docs/a.md:3: -run Frame: matches nothing in ...", "docs/a.md:4: -bench .: matches nothing in transport/wire",
				"docs/a.md:5: -run (: error parsing regexp",
			},
		},
	})
}
