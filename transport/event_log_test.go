package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/transport/internal/session"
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

func TestOnlyRejectedTLSHandshakesAreWarnings(t *testing.T) {
	for cause, want := range map[error]slog.Level{
		&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}: slog.LevelWarn,
		&net.OpError{Op: "remote error", Err: errors.New("tls: expired certificate")}:              slog.LevelWarn,

		&net.OpError{Op: "read", Err: net.ErrClosed}: slog.LevelDebug,
		io.EOF:                 slog.LevelDebug,
		os.ErrDeadlineExceeded: slog.LevelDebug,
	} {
		e := &Event{Kind: DialFailed, Err: fmt.Errorf("%w: %w", ErrTLS, cause)}
		k := &Kernel{local: new(session.Local)}
		if got, _ := k.describeEvent(e); got != want {
			t.Errorf("%v is logged at level %v, want %v", e.Err, got, want)
		}
	}
}
