package serve

import (
	"net"
	"net/http"
	"testing"
)

func TestProbesAreAnsweredUntilTheNodeTakesOver(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	want := func(path string, status int) {
		t.Helper()
		response, err := http.Get("http://" + listener.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("%s: got the status %d, want %d", path, response.StatusCode, status)
		}
	}

	stop := (&web{listener: listener}).answerProbes()
	want("/healthz", http.StatusOK)
	want("/readyz", http.StatusServiceUnavailable)
	stop()

	node := &http.Server{Handler: http.NotFoundHandler()}
	defer node.Close()
	go node.Serve(listener)
	want("/healthz", http.StatusNotFound)
}
