//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

const token = "token-of-the-service-test"

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("SERVICE_MAIN") != "" {
		main()
		os.Exit(0)
	}
	testenv.Main(m)
}

func TestServiceInThreeProcesses(t *testing.T) {
	a := start(t, "a", "-drain", "0")
	b := start(t, "b", "-drain", "0", "-join", a.addr)
	c := start(t, "c", "-drain", "1h", "-join", a.addr) // no deadline to race against
	for _, p := range []*process{a, b, c} {
		p.await(t, "/cluster/metrics", `clusterluck_members{status="alive"} 3`)
		p.await(t, "/cluster/readyz", "200 ready")
	}

	var key, traceID string
	n := 0
	testenv.Await(t, time.Minute, "a key that b owns", func() bool {
		n++
		key, traceID = fmt.Sprint("user:", n), fmt.Sprintf("%032x", n)
		return a.visit(t, key, traceID).Node == "b"
	})
	checkAlertMetrics(t, a.get(t, "/cluster/metrics"))
	a.await(t, "/cluster/metrics", `clusterluck_request_duration_seconds_count{code="ok",event="visit",kind="call",server="visits"}`)
	b.await(t, "/cluster/metrics", `clusterluck_handler_duration_seconds_count{code="ok",event="visit",kind="call",server="visits"}`)

	// A draining process fails its probe, and still serves requests through its node.
	c.Signal(t, syscall.SIGTERM)
	c.await(t, "/cluster/readyz", "503 not ready")
	c.await(t, "/cluster/metrics", "\nclusterluck_ready 0\n")
	testenv.Await(t, time.Minute, "a second visit through the draining process", func() bool {
		got := c.visit(t, key, "")
		return got.Node == "b" && got.Visits > 1
	})

	// Members show a node as stopped only if it shut down gracefully.
	spans := b.stop(t)
	a.await(t, "/cluster/metrics", `clusterluck_members{status="stopped"} 1`)
	testenv.Await(t, time.Minute, "failover to a replica", func() bool { return a.visit(t, key, "").Visits > 0 })
	checkTrace(t, append(spans, a.stop(t)...), traceID)

	c.Signal(t, syscall.SIGTERM)
	if err := c.Wait(); err == nil {
		t.Error("the second signal did not interrupt the drain")
	}
}

func TestServiceRejectsBadRequests(t *testing.T) {
	p := start(t, "a")
	for _, tt := range []struct{ method, path, want string }{
		{"POST", "/visits/%ff", "400 invalid key"},
		{"POST", "/visits/" + strings.Repeat("k", 256), "400 invalid key"},
		{"GET", "/visits/k", "405"},
		{"GET", "/cluster/metrics", "401"},
		{"GET", "/cluster/api/v1/state", "401"},
	} {
		if got := p.request(t, tt.method, tt.path, nil); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s %s without a token = %q, want %s", tt.method, tt.path, got, tt.want)
		}
	}
}

// checkAlertMetrics checks that metrics has every clusterluck metric that the alerts use.
func checkAlertMetrics(t *testing.T, metrics string) {
	t.Helper()
	alerts, err := os.ReadFile("../../deploy/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`\bclusterluck_\w+`).FindAllString(string(alerts), -1)
	if len(names) == 0 {
		t.Error("found no metric in the alerts")
	}
	for _, name := range names {
		if !regexp.MustCompile(`(?m)^` + name + `[ {]`).MatchString(metrics) {
			t.Errorf("the alerts use %s, which the service does not export", name)
		}
	}
}

// A span holds part of the exporter's output, and the node that exported it.
type span struct {
	Name                string
	SpanContext, Parent struct{ TraceID, SpanID string }
	node                string
}

// callerSpan is the span ID that the HTTP client sends.
const callerSpan = "00000000000000ff"

// checkTrace checks that the trace leads from the HTTP client through a to b, and ends there.
func checkTrace(t *testing.T, spans []span, traceID string) {
	t.Helper()
	children := make(map[string][]span)
	for _, s := range spans {
		if s.SpanContext.TraceID == traceID {
			children[s.Parent.SpanID] = append(children[s.Parent.SpanID], s)
		}
	}
	var describe func(parent string) string
	describe = func(parent string) (tree string) {
		for _, s := range children[parent] {
			tree += fmt.Sprintf("(%s: %s%s)", s.node, s.Name, describe(s.SpanContext.SpanID))
		}
		return tree
	}
	if got, want := describe(callerSpan), "(a: POST /visits/{key}(a: visits/visit(b: visits/visit)))"; got != want {
		t.Errorf("got trace %s, want %s", got, want)
	}
}

// A process is one running instance of the service.
type process struct {
	*proc.Process
	id, url, addr string
	stdout        bytes.Buffer
}

// start starts a process on free loopback ports, and waits until it serves.
func start(t *testing.T, id string, args ...string) *process {
	t.Helper()
	p := &process{id: id}
	cmd := exec.Command(os.Args[0], append(args, "-id", id, "-addr", "127.0.0.1:0", "-http", "127.0.0.1:0")...)
	cmd.Env = append(os.Environ(), "SERVICE_MAIN=1", "SERVICE_COOKIE=cookie-of-the-service-test", "SERVICE_TOKEN="+token)
	cmd.Stdout = &p.stdout
	p.Process = proc.New(t, cmd)
	m := p.Match(t, `serving http=(\S+) addr=(\S+)\n`)
	p.url, p.addr = "http://"+m[1], m[2]
	return p
}

// stop sends SIGTERM, expects exit status 0, and returns the exported spans.
func (p *process) stop(t *testing.T) (spans []span) {
	t.Helper()
	p.Signal(t, syscall.SIGTERM)
	if err := p.Wait(); err != nil {
		t.Fatalf("%s after SIGTERM: %v", p.id, err)
	}
	for d := json.NewDecoder(&p.stdout); d.More(); {
		s := span{node: p.id}
		if err := d.Decode(&s); err != nil {
			t.Fatal(err)
		}
		spans = append(spans, s)
	}
	return spans
}

// request returns the status code and the body, separated by a space.
func (p *process) request(t *testing.T, method, path string, header http.Header) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, p.url+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = header
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}

func (p *process) get(t *testing.T, path string) string {
	t.Helper()
	return p.request(t, "GET", path, http.Header{"Authorization": {"Bearer " + token}})
}

// await waits until the response to path contains want.
func (p *process) await(t *testing.T, path, want string) {
	t.Helper()
	testenv.Await(t, time.Minute, fmt.Sprintf("%q at %s of %s", want, path, p.id), func() bool { return strings.Contains(p.get(t, path), want) })
}

// visit sends a visit, as part of a trace if traceID is not empty. It returns the zero count
// if the service reports a failure, as it may on an overloaded machine.
func (p *process) visit(t *testing.T, key, traceID string) (c count) {
	t.Helper()
	header := http.Header{}
	if traceID != "" {
		header.Set("Traceparent", "00-"+traceID+"-"+callerSpan+"-01")
	}
	if body, ok := strings.CutPrefix(p.request(t, "POST", "/visits/"+key, header), "200 "); ok {
		if err := json.Unmarshal([]byte(body), &c); err != nil {
			t.Fatal(err)
		}
	}
	return c
}
