package transport

import (
	"log/slog"
	"strings"
	"testing"
)

func TestWarningsStateWhatHappened(t *testing.T) {
	for kind, want := range map[EventKind]string{
		Unconfirmed: `level=WARN msg="casts may be lost: the connection broke before they were acknowledged" node=b event=unconfirmed`,
		GaveUp:      `level=WARN msg="stopped redialing after too many failed attempts" node=b event=gave-up`,
	} {
		var log strings.Builder
		k := &Kernel{failures: slog.New(slog.NewTextHandler(&log, nil))}
		k.logEvent(&Event{Kind: kind, Node: "b"})
		if got := strings.TrimSpace(log.String()); got != want {
			t.Errorf("logged %s, want %s", got, want)
		}
	}
}
