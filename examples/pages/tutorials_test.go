//go:build unix

package pages_test

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// TestTutorialPages follows each tutorial in a new module, and compares the output with the page.
//
// It stops where a page first needs PostgreSQL, unless TUTORIAL_DATABASE_URL names an empty
// database. TestPostgresTutorial in integration/stores sets that variable.
//
// To try a release, scripts/rehearse.sh sets TUTORIAL_PAGES to the directory of that release's pages,
// and TUTORIAL_GO to a go command that can fetch it. The pages' install lines then run as written.
func TestTutorialPages(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	dir := cmp.Or(os.Getenv("TUTORIAL_PAGES"), "../../docs/tutorials")
	names, err := filepath.Glob(filepath.Join(dir, "*.md"))
	if err != nil || len(names) == 0 {
		t.Fatalf("found no tutorials: %v", err)
	}
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			page, err := os.ReadFile(name)
			must(t, err)
			follow(t, string(page))
		})
	}
}

var (
	// A step is some prose and the code block after it.
	stepPattern = regexp.MustCompile("(?s)(.*?)\n```(\\w+)\n(.*?)```\n")

	// The prose names the file of a Go block, the terminal to use, and the keys to press.
	filePattern     = regexp.MustCompile("`([\\w./]+\\.go)`:\\s*$")
	terminalPattern = regexp.MustCompile(`terminal\s(\d)`)
	keyPattern      = regexp.MustCompile("[Pp]ress\\s`(Ctrl-.)`")
)

// follow does what a page tells its reader to do. A text block is the output of the commands
// before it or, if they started a node, some lines of that node's log.
func follow(t *testing.T, page string) {
	s := newSession(t)
	signals := map[string]syscall.Signal{"Ctrl-C": syscall.SIGINT, `Ctrl-\`: syscall.SIGQUIT}
	steps := stepPattern.FindAllStringSubmatch(page, -1)
	for i, step := range steps {
		prose, language, block := step[1], step[2], step[3]
		for sentence := range strings.SplitSeq(prose, ". ") {
			if m := terminalPattern.FindStringSubmatch(sentence); m != nil {
				s.terminal = m[1]
			}
			if m := keyPattern.FindStringSubmatch(sentence); m != nil {
				s.stopNode(signals[m[1]])
			}
		}

		switch language {
		case "go":
			m := filePattern.FindStringSubmatch(prose)
			if m == nil {
				t.Fatalf("no file name precedes this block:\n%s", block)
			}
			must(t, os.WriteFile(filepath.Join(s.dir, m[1]), []byte(block), 0o644))
		case "sh":
			if strings.Contains(block, "DATABASE_URL") && s.database == "" {
				t.Log("the remaining steps need PostgreSQL")
				return
			}
			want := ""
			if i+1 < len(steps) && steps[i+1][2] == "text" {
				want = steps[i+1][3]
			}
			s.runBlock(block, want)
		case "text":
			if i == 0 || steps[i-1][2] != "sh" {
				t.Fatalf("no command precedes this output:\n%s", block)
			}
		default:
			t.Fatalf("unknown language %q", language)
		}
	}
	if s.releaseGo != "" {
		s.checkVersions()
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
