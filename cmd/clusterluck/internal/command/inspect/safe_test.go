package inspect

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// A compromised member can send any text as a status, a reason or a layout. Control characters
// in it must be escaped before they reach the user's terminal.
func TestRepliesAreEscapedForTerminal(t *testing.T) {
	const evil = "\x1b[2J"
	e := &app.Env{Stdout: io.Discard, Stderr: io.Discard, Color: "never", Now: time.Now}
	written := func(write func(io.Writer) error) string {
		var b strings.Builder
		if err := write(&b); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	for name, text := range map[string]string{
		"reason": deed(e, "a", membership.Operation{Reason: evil}),
		"status": report.Condition(evil),
		"layout": strings.Join(differences(t.Context(), e, &report.Witness{State: membership.State{Layout: evil}}, &report.Witness{}), ""),
		"event": written(func(w io.Writer) error {
			return writeEvent(w, membership.Event{Kind: evil})
		}),
		"cause of an event": written(func(w io.Writer) error {
			return writeEvent(w, membership.Event{Kind: membership.Exited, Reason: evil})
		}),
		"row of status": written(func(w io.Writer) error {
			return writeStatus(e, w, statusReply{Members: []memberStatus{{State: evil}}})
		}),
		"owner": written(func(w io.Writer) error {
			return writeOwners(w, []keyOwners{{Owners: []string{"a"}}}, []membership.Member{{ID: "a", Status: evil}})
		}),
	} {
		if strings.Contains(text, "\x1b") || !strings.Contains(text, `\x1b[2J`) {
			t.Errorf("%s: %q", name, text)
		}
	}
}
