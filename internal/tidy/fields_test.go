package tidy_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// checkFields finds uses of a component's struct fields outside its files. It also
// reports missing files, so that a rename cannot disable the check.
func checkFields(repo *tree) []string { return checkComponents(repo, components) }

func checkComponents(repo *tree, all []component) (findings []string) {
	uses := make(map[string][]fieldUse)
	for _, c := range all {
		if !exists(repo.FS, c.dir) { // only the root module is present
			continue
		}
		for _, name := range c.files {
			if !exists(repo.FS, path.Join(c.dir, name)) {
				findings = append(findings, path.Join(c.dir, name)+": missing file of "+c.name)
			}
		}
		if _, ok := uses[c.dir]; !ok {
			uses[c.dir] = fieldUses(repo, c.dir)
		}
		for _, u := range uses[c.dir] {
			if slices.Contains(c.files, path.Base(u.declared)) && !slices.Contains(c.files, path.Base(u.at.Filename)) {
				findings = append(findings, u.at.String()+": field "+u.field+" is private to "+c.name+": use a method")
			}
		}
	}
	slices.Sort(findings)
	return findings
}

// A fieldUse is a reference to a struct field.
type fieldUse struct {
	field    string
	at       token.Position
	declared string // file name
}

// fieldUses returns the references to struct fields in the non-test files of a package.
// It does not load imports: the package's own fields resolve without them.
func fieldUses(repo *tree, dir string) (uses []fieldUse) {
	set := token.NewFileSet()
	var parsed []*ast.File
	for _, s := range repo.sources {
		if path.Dir(s.name) == dir && !s.test {
			file, _ := parser.ParseFile(set, s.name, s.text, parser.SkipObjectResolution) // it parsed before
			parsed = append(parsed, file)
		}
	}
	info := &types.Info{Uses: make(map[*ast.Ident]types.Object)}
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check(dir, set, parsed, info) // fails because of the imports
	for id, object := range info.Uses {
		if v, ok := object.(*types.Var); ok && v.IsField() {
			uses = append(uses, fieldUse{id.Name, set.Position(id.Pos()), set.Position(v.Pos()).Filename})
		}
	}
	return uses
}

func TestCheckFields(t *testing.T) {
	const box = "package a\nimport \"sync\"\ntype box struct{ mu sync.Mutex; n int }\nfunc (b *box) len() int { return b.n }\n"
	user := func(lines ...string) map[string]string {
		return map[string]string{"a/box.go": box, "a/user.go": "package a\nimport \"fmt\"\ntype user struct{ b box; n int }\n" + strings.Join(lines, "\n")}
	}
	check(func(repo *tree) []string {
		return checkComponents(repo, []component{{"the box", "a", []string{"box.go"}}})
	}).run(t, []planted{
		{name: "a method, and another type's field of the same name", tree: user("func (u *user) f() { fmt.Println(u.b.len(), u.n) }")},
		{
			name: "a lock, an alias, a literal, and an argument of an imported function",
			tree: user(
				"func (u *user) f() { u.b.mu.Lock() }",
				"func (u *user) g() { b := &u.b; b.n++ }",
				"var _ = box{n: 1}",
				"func (u *user) h() { fmt.Println(u.b.n) }",
			),
			wants: []string{"a/user.go:4:26: field mu", "a/user.go:5:35: field n", "a/user.go:6:13: field n", "a/user.go:7:38: field n"},
		},
		{name: "a renamed file", tree: map[string]string{"a/crate.go": box}, wants: []string{"a/box.go: missing file"}},
	})
}
