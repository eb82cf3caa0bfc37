package clustertest_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A word that is stored on two nodes survives a crash of its owner.
func TestWordsOutliveTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, startWords)
		put(t, c.Node("n1"), "greeting", "hello")

		c.Kill(c.Node("n1").Owner("greeting"))
		c.WaitAgree()
		if got := get(t, c.Nodes()[0], "greeting"); got != "hello" {
			t.Errorf("the word is %q now", got)
		}
	})
}

// The documentation of the package shows the test above as it is.
func TestDocumentationShowsATestThatPasses(t *testing.T) {
	source, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	_, shown, _ := strings.Cut(string(source), "// A word that is stored")
	shown, _, _ = strings.Cut(shown, "\n}\n")
	shown = "// A word that is stored" + shown + "\n}\n"
	doc, err := parser.ParseFile(token.NewFileSet(), "doc.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var code strings.Builder
	for line := range strings.Lines(text(doc.Doc)) {
		if line, ok := strings.CutPrefix(line, "\t"); ok || line == "\n" && code.Len() > 0 {
			code.WriteString(line)
		}
	}
	if !strings.Contains(code.String(), shown) {
		t.Errorf("the package shows\n%s\nand not\n%s", code.String(), shown)
	}
}

// text returns a comment without its marks, but with its indentation.
func text(c *ast.CommentGroup) string {
	var b strings.Builder
	for _, line := range c.List {
		b.WriteString(strings.TrimPrefix(strings.TrimPrefix(line.Text, "//"), " ") + "\n")
	}
	return b.String()
}
