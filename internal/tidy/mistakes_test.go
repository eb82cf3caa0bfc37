package tidy_test

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// The compiler must refuse each wrong use of a genserver.Method, and accept the right ones.
func TestMistakesDoNotCompile(t *testing.T) {
	const file = "membership/testdata/mistakes/mistakes.go"
	dir := repository(t)
	if !whole(os.DirFS(dir)) {
		return // the root module alone has no servers
	}
	_, err := goCommand(dir, nil, "build", "-gcflags=-e", "./"+path.Dir(file))
	if err == nil {
		t.Fatal("the mistakes compile")
	}

	refusals := make(map[string]string) // by line number
	for _, match := range regexp.MustCompile(`mistakes\.go:(\d+):\d+: (.*)`).FindAllStringSubmatch(err.Error(), -1) {
		refusals[match[1]] += match[2]
	}
	if len(refusals) == 0 {
		t.Fatal(err)
	}

	for i, line := range strings.Split(read(os.DirFS(dir), file), "\n") {
		got := refusals[fmt.Sprint(i+1)]
		_, want, mistaken := strings.Cut(strings.TrimSpace(line), "// want ")
		if mistaken != (got != "") || !strings.Contains(got, want) {
			t.Errorf("%s:%d: got the error %q, want %q", file, i+1, got, want)
		}
	}
}
