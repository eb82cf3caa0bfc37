package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var codeSpan = regexp.MustCompile("`([^`\n]+)`")

// migrationPage returns the text of docs/appendix/javascript.md, and its code spans.
func migrationPage(t *testing.T) (text string, code []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/appendix/javascript.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range codeSpan.FindAllStringSubmatch(string(page), -1) {
		code = append(code, m[1])
	}
	return string(page), code
}

// The page must name every feature of the JavaScript library, with its equivalent or a
// note that there is none.
func TestMigrationPageIsComplete(t *testing.T) {
	text, code := migrationPage(t)
	word := regexp.MustCompile(`\w+`)
	named := make(map[string]bool)
	for _, span := range code {
		for _, w := range word.FindAllString(span, -1) {
			named[w] = true
		}
	}
	names, err := os.ReadFile("testdata/original_names.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(names)) {
		group, members, ok := strings.Cut(line, ":")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		if group[0] >= 'A' && group[0] <= 'Z' && !strings.Contains(text, group) {
			t.Errorf("the page does not name %s", group)
		}
		for name := range strings.FieldsSeq(members) {
			if !named[name] {
				t.Errorf("the page does not name %s of %s", name, group)
			}
		}
	}
}
