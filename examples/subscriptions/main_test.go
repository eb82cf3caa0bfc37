package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

var (
	postgresURL = flag.String("database", "", "`URL` of an empty PostgreSQL database for TestRun to use instead of SQLite")
	mysqlDSN    = flag.String("mysql", "", "`DSN` of an empty MySQL database for TestRun to use instead of SQLite")
)

func TestRun(t *testing.T) {
	o := options{sqlite: filepath.Join(t.TempDir(), "test.db"), postgres: *postgresURL, mysql: *mysqlDSN, period: time.Hour}
	s := serve(t, o)
	s.post("/sign-up?email=a@example.com&name=<A>&card=valid", "303 signed up")
	s.post("/sign-up?email=b@example.com&name=B&card=expired", "303 signed up")
	s.post("/sign-up?email=c@example.com&name=%00&card=valid", "400 invalid name")
	s.await("/?status=%00", "400 invalid status")
	s.await("/?status=active", "Actions &lt;A&gt; a@example.com active 1 $12 $0")
	s.await("/?status=overdue", "Actions B b@example.com overdue 1 $0 $12")
	s.await("/cluster/readyz", "200 ready")
	s.await("/cluster/api/v1/state", "401 ")

	// The message of this sign-up would reset the subscription, if it survived the rollback.
	s.post("/sign-up?email=a@example.com&name=A&card=expired", "409 ")
	s.post("/add-seat?email=a@example.com&request=1", "303 2 seats")
	s.post("/add-seat?email=a@example.com&request=2", "303 3 seats")
	s.post("/add-seat?email=c@example.com&request=1", "422 the customer has no running subscription")
	s.post("/set-card?email=b@example.com&request=1&card=valid", "303 ")
	s.await("/?after=a@example.com", "Actions B b@example.com active 1 $12 $0")
	s.await("/", "a@example.com active 3 $36 $0")

	s.stop()
	s = serve(t, o)
	s.post("/add-seat?email=a@example.com&request=1", "303 2 seats")
	s.post("/set-card?email=b@example.com&request=1&card=expired", "422 ")
	s.post("/cancel?email=a@example.com&request=1", "303 canceled")
	s.await("/?status=canceled", "a@example.com canceled 0 $36 $0")
	s.await("/?status=overdue", "No customers.")
}

// An instance is the service on free loopback ports.
type instance struct {
	*testing.T
	url  string
	stop func()
}

func serve(t *testing.T, o options) *instance {
	s := &instance{T: t}
	ready, done := make(chan struct{}), make(chan struct{})
	config := service.Config{
		Node:     membership.Config{Addr: "127.0.0.1:0"},
		HTTP:     "127.0.0.1:0",
		OnListen: func(_ *membership.Cluster, page string) { s.url, _, _ = strings.Cut(page, "/cluster") },
		OnReady:  func(*membership.Cluster) { close(ready) },
	}
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		defer close(done)
		if err := run(ctx, config, o); err != nil {
			t.Error(err)
		}
	}()
	s.stop = sync.OnceFunc(func() {
		stop()
		<-done
	})
	t.Cleanup(s.stop)
	select {
	case <-ready:
	case <-done:
		t.Fatal("the service did not start")
	}
	return s
}

// post checks the start of a response. Like a client, it repeats the request after the status 503.
func (s *instance) post(path, want string) {
	s.Helper()
	var got string
	testenv.Await(s.T, 2*time.Minute, path, func() bool {
		got = s.request(http.MethodPost, path)
		return !strings.HasPrefix(got, "503 ")
	})
	if !strings.HasPrefix(got, want) {
		s.Fatalf("POST %s = %q, want %q", path, got, want)
	}
}

// await waits until a page shows the text.
func (s *instance) await(path, want string) {
	s.Helper()
	markup := regexp.MustCompile(`(<[^>]*>|\s)+`)
	testenv.Await(s.T, 2*time.Minute, want, func() bool {
		return strings.Contains(markup.ReplaceAllString(s.request(http.MethodGet, path), " "), want)
	})
}

// request returns the status code and the body, and follows no redirect.
func (s *instance) request(method, path string) string {
	s.Helper()
	req, err := http.NewRequestWithContext(s.Context(), method, s.url+path, nil)
	if err != nil {
		s.Fatal(err)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		s.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		s.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}
