package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// A page that is wider or longer than the terminal would scroll, and hide its header.
func TestPagesFitTheTerminal(t *testing.T) {
	for _, tt := range []struct {
		columns, lines int
		want           string
	}{
		{80, 24, "head\x1b[K\n\x1b[K\nlong line\x1b[K\n"},
		{6, 24, "head\x1b[K\n\x1b[K\nlong \x1b[K\n"},
		{80, 2, "head\x1b[K\n"},
	} {
		if got, want := redrawn("head\n\nlong line\n", tt.columns, tt.lines), "\x1b[H"+tt.want+"\x1b[J"; got != want {
			t.Errorf("%d by %d: draws %q, want %q", tt.columns, tt.lines, got, want)
		}
	}
}

func TestRatesRestartWithNewConnection(t *testing.T) {
	then := time.Now()
	last := sample{at: then, links: []membership.Link{{Node: "b", Since: then, BytesIn: 1000}}, servers: []membership.Server{{Name: "s", Handled: 10}}}
	now := sample{
		at:    then.Add(2 * time.Second),
		links: []membership.Link{{Node: "b", Connected: true, Since: then.Add(time.Second), BytesIn: 3000}}, servers: []membership.Server{{Name: "s", Handled: 50}},
	}
	var page strings.Builder
	writeTop(&page, last, now)
	for _, row := range []string{"connected    -      0           0    1500        0", "s             0         20"} {
		if !strings.Contains(page.String(), row) {
			t.Errorf("no %q in\n%s", row, &page)
		}
	}
}

func TestCutListShowsNoRateOfANewcomer(t *testing.T) {
	then := time.Now()
	last := sample{at: then, cut: "the list is cut", servers: []membership.Server{{Name: "old", Handled: 10}}}
	now := sample{at: then.Add(time.Second), cut: last.cut, servers: []membership.Server{{Name: "old", Handled: 30}, {Name: "new", Handled: 999}}}
	var page strings.Builder
	writeTop(&page, last, now)
	words := strings.Join(strings.Fields(page.String()), " ")
	if want := "the list is cut SERVER MAILBOX HANDLED/S FAILED/S LOST/S CRASHES old 0 20 0 0 0 new 0 - - - 0"; !strings.HasSuffix(words, want) {
		t.Errorf("the page does not end with %q:\n%s", want, &page)
	}
}
