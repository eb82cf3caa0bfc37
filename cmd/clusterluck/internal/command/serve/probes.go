package serve

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"
)

// answerProbes answers /healthz, and refuses all other requests, until stop is called. The listener then stays
// open, so that no connection is refused before the node's own server takes it over.
func (w *web) answerProbes() (stop func()) {
	listener, ok := w.listener.(*net.TCPListener)
	if !ok {
		return func() {}
	}

	server := &http.Server{ReadHeaderTimeout: 5 * time.Second, Handler: http.HandlerFunc(answerProbe)}
	server.SetKeepAlivesEnabled(false) // so each connection ends by itself
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		_ = server.Serve(&borrowedListener{listener})
	}()
	return func() {
		_ = listener.SetDeadline(time.Unix(1, 0)) // fails only if the listener is closed, which also ends Serve
		<-stopped
		_ = listener.SetDeadline(time.Time{})
	}
}

func answerProbe(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/healthz" {
		http.Error(w, "not ready: the node is opening its store", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// A borrowedListener lets a server accept connections until the listener's deadline, but not close it.
type borrowedListener struct{ net.Listener }

func (l *borrowedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, net.ErrClosed // the server would retry after a timeout
	}
	return conn, err
}

func (*borrowedListener) Close() error { return nil }
