package tidy_test

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pageReference matches the path of a page from the repository's root, and its anchor.
var pageReference = regexp.MustCompile(`\b(docs/[\w/-]+\.md)(?:#([\w-]+))?`)

// checkReferences finds references to missing pages or headings in the files that are
// not pages: in comments, messages, help texts, scripts and alert rules.
func checkReferences(repo *tree) (findings []string) {
	names := files(repo, func(name string) bool {
		// The tests of this package name pages that exist only in their planted trees.
		planted := below(name, "internal/tidy") && strings.HasSuffix(name, "_test.go")
		return path.Ext(name) != ".md" && !planted && name != releasedReferences
	})
	for _, name := range names {
		text := read(repo, name)
		if !strings.Contains(text, "docs/") || strings.Contains(text, "\x00") {
			continue
		}
		for i, line := range strings.Split(text, "\n") {
			if !strings.Contains(line, "docs/") {
				continue
			}
			for _, m := range pageReference.FindAllStringSubmatch(line, -1) {
				if fault := referenceFault(repo, m[1], m[2]); fault != "" {
					findings = append(findings, fmt.Sprintf("%s:%d: %s: %s", name, i+1, m[0], fault))
				}
			}
		}
	}
	return findings
}

// referenceFault returns what is wrong with a reference to a page, or "".
func referenceFault(repo *tree, file, anchor string) string {
	switch {
	case !exists(repo, file):
		return "no such page"
	case anchor != "" && !slices.Contains(parsePage(file, read(repo, file)).anchors(), anchor):
		return "no such heading"
	}
	return ""
}

func TestCheckReferences(t *testing.T) {
	check(checkReferences).run(t, []planted{
		{
			name: "references that resolve",
			tree: map[string]string{
				"docs/how-to/a.md": "# A\n## Two words\n",
				"a/a.go":           "// See docs/how-to/a.md.\npackage a\n",
				"deploy/a.yaml":    "url: https://example.com/blob/main/docs/how-to/a.md#two-words\n",
			},
		},
		{
			name: "a comment, a message, an alert and a script",
			tree: map[string]string{
				"docs/a.md":     "# A\n",
				"a/a.go":        "// See docs/b.md.\npackage a\nconst m = \"failed: see docs/a.md#b\"\n",
				"deploy/a.yaml": "url: https://example.com/blob/main/docs/a.md#c\n",
				"scripts/a.sh":  "page=docs/operations.md\n",
			},
			wants: []string{
				"a/a.go:1: docs/b.md: no such page", "a/a.go:3: docs/a.md#b: no such heading",
				"deploy/a.yaml:1: docs/a.md#c: no such heading", "scripts/a.sh:1: docs/operations.md: no such page",
			},
		},
	})
}

// releasedReferences lists the pages and headings that the last release's programs, alerts and
// manifests name. Their users still follow them, whatever the current files name.
const releasedReferences = "internal/tidy/testdata/released-pages"

// checkReleasedReferences finds released references that no longer resolve.
func checkReleasedReferences(repo *tree) (findings []string) {
	references := pageReference.FindAllStringSubmatch(read(repo, releasedReferences), -1)
	if len(references) == 0 {
		return []string{releasedReferences + ": lists no page"}
	}
	for _, m := range references {
		if fault := referenceFault(repo, m[1], m[2]); fault != "" {
			findings = append(findings, fmt.Sprintf("%s: %s, but a release names it", m[0], fault))
		}
	}
	return findings
}

func TestCheckReleasedReferences(t *testing.T) {
	check(checkReleasedReferences).run(t, []planted{
		{
			name: "a page exists, one is gone, and one has lost a heading",
			tree: map[string]string{
				releasedReferences:   "docs/operations.md\ndocs/b.md\ndocs/a.md#a\ndocs/a.md#c\n",
				"docs/a.md":          "# A\n",
				"docs/operations.md": "",
			},
			wants: []string{"docs/b.md: no such page", "docs/a.md#c: no such heading"},
		},
		{
			name:  "the list is empty",
			tree:  map[string]string{releasedReferences: ""},
			wants: []string{releasedReferences + ": lists no page"},
		},
	})
}

// checkPackageLinks finds comments of public packages that cite a page by its path.
// A reader of pkg.go.dev cannot follow that.
func checkPackageLinks(repo *tree) (findings []string) {
	for _, s := range repo.sources {
		public := moduleOf(s.name).released && !strings.Contains("/"+s.name, "/internal/")
		if !public || s.test {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			doc := publishedDoc(n)
			for word := range strings.FieldsSeq(doc.Text()) {
				if pageReference.MatchString(word) && !strings.HasPrefix(word, "https://") {
					findings = append(findings, s.at(doc.Pos(), "the comment cites %s without a link", word))
				}
			}
			// The page of a command shows only its package comment.
			return s.file.Name.Name != "main"
		})
	}
	return findings
}

// publishedDoc returns the comment of a package, or of an exported function, type or field.
// For any other node it returns nil.
func publishedDoc(n ast.Node) *ast.CommentGroup {
	switch n := n.(type) {
	case *ast.File:
		return n.Doc
	case *ast.FuncDecl:
		if n.Name.IsExported() {
			return n.Doc
		}
	case *ast.Field:
		if slices.ContainsFunc(n.Names, (*ast.Ident).IsExported) {
			return n.Doc
		}
	case *ast.GenDecl:
		for _, spec := range n.Specs {
			if t, ok := spec.(*ast.TypeSpec); ok && t.Name.IsExported() {
				return n.Doc
			}
		}
	}
	return nil
}

func TestCheckPackageLinks(t *testing.T) {
	check(checkPackageLinks).run(t, []planted{
		{
			name: "a link, a path, and a path in an internal package",
			tree: map[string]string{
				"a/doc.go":          "// See [a].\n//\n// [a]: https://example.com/docs/a.md\npackage a\n",
				"b/doc.go":          "// See docs/a.md for more.\npackage b\n",
				"internal/c/doc.go": "// See docs/a.md for more.\npackage c\n",
			},
			wants: []string{"b/doc.go:1: the comment cites docs/a.md without a link"},
		},
		{
			name: "an exported function, type and field, and an unexported field",
			tree: map[string]string{
				"a/a.go": "package a\n// docs/f.md\nfunc F() {}\n// docs/t.md\ntype T struct {\n// docs/x.md\nX int\n// docs/y.md\ny int\n}\n",
			},
			wants: []string{"a/a.go:2: the comment cites docs/f.md", "a/a.go:4: the comment cites docs/t.md", "a/a.go:6: the comment cites docs/x.md"},
		},
	})
}

var runbookURL = regexp.MustCompile(`(?m)^ +runbook_url: \S+/docs/\S+\.md\b`)

// checkRunbooks finds alerts that link to no page. checkReferences follows the links.
func checkRunbooks(repo *tree) (findings []string) {
	const rules = "deploy/alerts.yaml"
	if !exists(repo, rules) {
		return []string{rules + ": no such file"}
	}
	for _, alert := range strings.Split(read(repo, rules), "- alert: ")[1:] {
		if !runbookURL.MatchString(alert) {
			name, _, _ := strings.Cut(alert, "\n")
			findings = append(findings, rules+": "+name+" has no runbook_url that leads to the manual")
		}
	}
	return findings
}

func TestCheckRunbooks(t *testing.T) {
	check(checkRunbooks).run(t, []planted{
		{
			name: "the second of two alerts has no link",
			tree: map[string]string{
				"deploy/alerts.yaml": "- alert: A\n  runbook_url: https://example.com/docs/a.md#a\n- alert: B\n  summary: b\n",
			},
			wants: []string{"deploy/alerts.yaml: B has no runbook_url"},
		},
		{name: "the rules were renamed", wants: []string{"deploy/alerts.yaml: no such file"}},
	})
}
