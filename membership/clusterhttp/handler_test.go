package clusterhttp_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
	"github.com/clusterluck/clusterluck/transport"
)

// evil is a node ID that attempts HTML injection.
const evil = `<img src=x onerror=alert(1)>"'&` + "\u202e\u2028"

// cluster starts a cluster, and waits until it converges.
func cluster(t *testing.T, ids ...string) []*membership.Cluster {
	t.Helper()
	var nodes []*membership.Cluster
	cookie := transport.NewCookie() // key stretching of a passphrase would take each node a second
	for _, id := range ids {
		config := membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local}
		if len(nodes) > 0 {
			config.Join = []string{nodes[0].Addr()}
		}
		c, err := membership.Start(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		nodes = append(nodes, c)
	}
	for _, c := range nodes {
		if err := c.WaitConverged(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return nodes
}

// serve serves the page of a node.
func serve(t *testing.T, c *membership.Cluster, token string) (*clusterhttp.Handler, string) {
	t.Helper()
	p, err := clusterhttp.New(c, clusterhttp.Config{Token: token, LoopbackOnly: token == "", Metrics: http.NotFoundHandler()})
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(p)
	t.Cleanup(s.Close)
	return p, s.URL
}

// get sends a GET request and returns the response. Headers alternate between name and value.
func get(t *testing.T, url string, headers ...string) (code int, body string, h http.Header) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		if r.Header.Set(headers[i], headers[i+1]); headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	w, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Body.Close()
	text, err := io.ReadAll(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	return w.StatusCode, string(text), w.Header
}

func decode[T any](t *testing.T, url string) (v T) {
	t.Helper()
	if _, body, _ := get(t, url); json.Unmarshal([]byte(body), &v) != nil {
		t.Fatalf("%s: %s", url, body)
	}
	return v
}

type state struct {
	Agree    bool
	Sentence string
	Members  []struct {
		ID, Status string
		Share      float64
	}
}

type picture struct {
	Circle uint64
	Exact  bool
	Nodes  []string
	Arcs   [][2]uint64
}

func TestStateGivesTheErrorOfASeed(t *testing.T) {
	c, err := membership.Start(t.Context(), membership.Config{
		ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie(), Profile: membership.Local,
		Discover: func(context.Context) ([]string, error) { return nil, io.ErrUnexpectedEOF },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_, url := serve(t, c, "")
	got := decode[struct{ Waiting string }](t, url+"/api/v1/state").Waiting
	if want := "no cluster joined yet (last seed error: "; !strings.HasPrefix(got, want) {
		t.Errorf("waiting = %q, want the prefix %q", got, want)
	}
}

// The arcs must cover the whole circle, in proportion to the nodes' shares.
func TestArcsMatchShares(t *testing.T) {
	_, url := serve(t, cluster(t, "a", "b", evil)[1], "")
	now := decode[state](t, url+"/api/v1/state")
	ring := decode[picture](t, url+"/api/v1/ring")
	sums, all := make(map[string]uint64), uint64(0)
	for _, a := range ring.Arcs {
		sums[ring.Nodes[a[1]]] += a[0]
		all += a[0]
	}
	if all != ring.Circle || !ring.Exact || len(now.Members) != 3 {
		t.Fatalf("arcs of %d in a circle of %d, exact %v, of %d members", all, ring.Circle, ring.Exact, len(now.Members))
	}
	for _, m := range now.Members {
		if got := float64(sums[m.ID]) / float64(all); math.Abs(got-m.Share) > 1e-12 {
			t.Errorf("the arcs of %q are %v of the circle, its share is %v", m.ID, got, m.Share)
		}
	}
	if now.Sentence != "All 3 nodes agree." || !now.Agree {
		t.Errorf("got sentence %q, agree %v", now.Sentence, now.Agree)
	}
}

// Readiness must fail while the node still serves, so that no client is routed to a node
// that is shutting down.
func TestReadiness(t *testing.T) {
	nodes := cluster(t, "a", "b")
	p, url := serve(t, nodes[1], "")
	ready := func(want int, when string) {
		t.Helper()
		if code, body, _ := get(t, url+"/readyz"); code != want {
			t.Errorf("%s: /readyz returned %d, %s", when, code, body)
		}
	}
	ready(200, "two agree")
	if err := nodes[0].Remove(t.Context(), "b"); err != nil {
		t.Fatal(err)
	}
	for e := range nodes[1].EventsSince(t.Context(), 0) {
		if e.Kind == membership.Ousted {
			break
		}
	}
	for code := 200; code == 200; code, _, _ = get(t, url+"/readyz") { // the node learns of its removal asynchronously
		if t.Context().Err() != nil {
			t.Fatal("a removed node stays ready")
		}
	}
	if err := nodes[1].Meet(t.Context(), nodes[0].Addr()); err != nil {
		t.Fatal(err)
	}
	for code := 503; code != 200; code, _, _ = get(t, url+"/readyz") {
		if t.Context().Err() != nil {
			t.Fatal("a node that rejoined does not become ready")
		}
	}
	p.Drain()
	ready(503, "ending")
	if code, _, _ := get(t, url+"/healthz"); code != 200 {
		t.Errorf("/healthz returned %d during shutdown", code)
	}
}

func TestAccessControl(t *testing.T) {
	c := cluster(t, "a")[0]
	_, local := serve(t, c, "")
	const token = "the+token/of+this/test=="
	_, far := serve(t, c, token)
	const state, bearer = "/api/v1/state", "Bearer " + token
	_, _, h := get(t, far+"/ui?token="+token)
	cookie, _, _ := strings.Cut(h.Get("Set-Cookie"), ";")
	if !strings.Contains(h.Get("Set-Cookie"), "HttpOnly; SameSite=Lax") || h.Get("Location") != "ui" {
		t.Errorf("got response headers %q for the token", h)
	}
	for scheme, want := range map[string]bool{"http": false, "https": true, "HTTPS": true, "https, http": true} {
		if _, _, h := get(t, far+"/ui?token="+token, "X-Forwarded-Proto", scheme); strings.Contains(h.Get("Set-Cookie"), "; Secure") != want {
			t.Errorf("X-Forwarded-Proto %q: got cookie %q, want Secure = %v", scheme, h.Get("Set-Cookie"), want)
		}
	}
	navigation := func(dest string) []string {
		return []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", dest}
	}
	tests := []struct {
		name    string
		url     string
		headers []string
		code    int
	}{
		{"loopback", local + state, nil, 200},
		{"a domain name that leads here", local + state, []string{"Host", "evil.example:7080"}, 403},
		{"localhost", local + state, []string{"Host", "localhost:7080"}, 200},
		{"an address of IPv6", local + "/ui", []string{"Host", "[::1]:7080"}, 200},
		{"the page by another name", local + "/ui", []string{"Host", "127.0.0.1.evil.example"}, 403},
		{"a page from elsewhere", local + state, []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"a page of another port", local + "/metrics", []string{"Sec-Fetch-Site", "same-site"}, 403},
		{"a link on another site", local + state, navigation("document"), 200},
		{"a frame on another site", local + state, navigation("iframe"), 403},
		{"a link on another site without the token", far + state, navigation("document"), 401},
		{"the scheme in lower case", far + state, []string{"Authorization", "bearer " + token}, 200},
		{"two spaces after the scheme", far + state, []string{"Authorization", "BEARER  " + token}, 200},
		{"the token in another case", far + state, []string{"Authorization", strings.ToUpper(bearer)}, 401},
		{"the token with another scheme", far + state, []string{"Authorization", "Basic " + token}, 401},
		{"no token", far + state, nil, 401},
		{"no token for the page", far + "/ui", nil, 401},
		{"no token for metrics", far + "/metrics", nil, 401},
		{"no token for events", far + "/api/v1/events", nil, 401},
		{"another token", far + state, []string{"Authorization", bearer + "s"}, 401},
		{"another token in the link", far + "/ui?token=other", nil, 401},
		{"token", far + state, []string{"Authorization", bearer, "Host", "node.example"}, 200},
		{"cookie", far + "/ui", []string{"Cookie", cookie}, 200},
		{"a probe", far + "/readyz", nil, 200},
		{"a slash too many", local + "/ui/", nil, 303},
		{"what is no page", local + "/ui/page.html", nil, 404},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			code, body, h := get(t, tt.url, tt.headers...)
			if code != tt.code || code >= 400 && strings.Contains(body, c.Addr()) {
				t.Errorf("got status %d, want %d: %s", code, tt.code, body)
			}
			if !strings.HasPrefix(h.Get("Content-Security-Policy"), "default-src 'self';") || h.Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("headers %q", h)
			}
		})
	}
}

// Without JavaScript the page shows its tables, with node IDs escaped.
func TestPageWithoutScript(t *testing.T) {
	_, url := serve(t, cluster(t, "a", evil)[0], "")
	_, body, _ := get(t, url+"/ui")
	for _, want := range []string{"Both nodes agree.", "<td>a</td><td>alive</td>", `<td>&lt;img src=x onerror=alert(1)&gt;&#34;&#39;&amp;\u202e\u2028</td>`} {
		if !strings.Contains(body, want) {
			t.Errorf("lacks %q:\n%s", want, body)
		}
	}
	if strings.Contains(body, "<img") {
		t.Error("a node ID injected an element")
	}
}

func TestPageAndStateShowPools(t *testing.T) {
	c := cluster(t, "a")[0]
	for _, name := range []string{"web", "<b>"} {
		if err := c.Pool(name).Register(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	_, url := serve(t, c, "")
	if _, body, _ := get(t, url+"/ui"); !strings.Contains(body, "<td>&lt;b&gt;, web</td>") {
		t.Errorf("the page lacks the pools:\n%s", body)
	}
	got := decode[struct{ Members []struct{ Pools []string } }](t, url+"/api/v1/state").Members[0].Pools
	if strings.Join(got, " ") != "<b> web" {
		t.Errorf("the state has the pools %q", got)
	}
}

func TestOwnersAndPlanFollowThePools(t *testing.T) {
	nodes := cluster(t, "a", "b")
	if err := nodes[1].Pool("mail").Register(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, url := serve(t, nodes[1], "")
	for _, key := range []string{"1", "2", "3", "4"} {
		if got := decode[struct{ Pools map[string]string }](t, url+"/api/v1/owners?key="+key).Pools; got["mail"] != "b" {
			t.Errorf("the key %s has the owners %v, want b in the pool", key, got)
		}
	}
	for id, want := range map[string]float64{"a": 0, "b": 1} {
		if got := decode[struct{ Pools map[string]float64 }](t, url+"/api/v1/plan?remove="+id).Pools; got["mail"] != want {
			t.Errorf("the removal of %s moves %v of the pools' keys, want %v", id, got, want)
		}
	}
}

func TestPageOfAClientNamesThePoolOnWhichItsRequestsFail(t *testing.T) {
	cookie := transport.NewCookie()
	member, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local})
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	client, err := membership.Start(t.Context(), membership.Config{Client: true, Join: []string{member.Addr()}, Cookie: cookie, Profile: membership.Local})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.WaitConverged(t.Context()); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_ = client.Pool("mail").Cast(ctx, membership.KeyCall{Server: "mail", Event: "send"})
	_, url := serve(t, client, "")
	got := decode[struct {
		Sentence string
		Trouble  bool
	}](t, url+"/api/v1/state")
	if !got.Trouble || got.Sentence != "The pool mail has no live member." {
		t.Errorf("the headline is %+v", got)
	}
}

func TestPageWithoutScriptListsAbsentMembersFirst(t *testing.T) {
	c := cluster(t, "a")[0]
	if err := c.Insert(t.Context(), membership.Node{ID: "z", Addr: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	_, url := serve(t, c, "")
	_, body, _ := get(t, url+"/ui")
	if before, _, ok := strings.Cut(body, "<td>a</td><td>alive</td>"); !ok || !strings.Contains(before, "<td>z</td>") {
		t.Errorf("z is not listed before a:\n%s", body)
	}
}

func TestEventsStream(t *testing.T) {
	c := cluster(t, "a", "b\r\n\r\ndata: x")[0]
	_, url := serve(t, c, "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+"/api/v1/events?after=5", nil)
	r.Header.Set("Last-Event-ID", "1")
	w, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Body.Close()
	lines, next := bufio.NewScanner(w.Body), uint64(2)
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var e struct {
			Seq                 uint64
			Kind, Node, Meaning string
		}
		if err := json.Unmarshal([]byte(data), &e); err != nil || e.Seq != next || e.Meaning == "" {
			t.Fatalf("event %d is %q: %v", next, data, err)
		}
		if next++; e.Kind == "entered" && strings.HasPrefix(e.Node, "b") {
			return
		}
	}
	t.Fatalf("the stream ended: %v", lines.Err())
}

// A restarted node numbers its events from 1. A client that resumes with an event ID of the
// previous process must receive every event of the new one.
func TestEventsResumeAfterRestart(t *testing.T) {
	_, url := serve(t, cluster(t, "a", "b")[0], "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	first := func(after string) (id, data string) {
		t.Helper()
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+"/api/v1/events?after="+after, nil)
		w, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Body.Close()
		for lines := bufio.NewScanner(w.Body); lines.Scan(); {
			if text, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
				id = text
			}
			if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				return id, text
			}
		}
		t.Fatalf("no event after %q", after)
		return "", ""
	}
	id, _ := first("")
	if _, data := first(id); !strings.Contains(data, `"seq":2,`) {
		t.Errorf("after event %s comes %s", id, data)
	}
	if _, data := first("1-0123456789abcdef"); !strings.Contains(data, "this node restarted") {
		t.Errorf("after the first event of another process comes %s", data)
	}
}

// Tunnels to two nodes have different local ports, but the nodes may listen on the same port.
// The cookie's name must therefore use the port that the browser sees.
func TestCookieNameUsesBrowserPort(t *testing.T) {
	_, url := serve(t, cluster(t, "a")[0], "0123456789abcdef")
	for _, host := range []string{"localhost:7081", "localhost:7082"} {
		_, _, h := get(t, url+"/ui?token=0123456789abcdef", "Host", host)
		if cookie, port := h.Get("Set-Cookie"), host[len("localhost:"):]; !strings.HasPrefix(cookie, "clusterluck-"+port+"=") {
			t.Errorf("at %s the cookie is %s", host, cookie)
		}
	}
}

func TestPlans(t *testing.T) {
	_, url := serve(t, cluster(t, "a", "b", "c")[0], "")
	type plan struct {
		Moved float64
		Flows []struct {
			From, To string
			Share    float64
		}
		Error string
	}
	now := decode[state](t, url+"/api/v1/state")
	p := decode[plan](t, url+"/api/v1/plan?remove=a") // the node that serves the request
	if math.Abs(p.Moved-now.Members[0].Share) > 1e-12 || len(p.Flows) != 2 || p.Flows[0].From != "a" {
		t.Errorf("without a: %+v; it has %v", p, now.Members[0].Share)
	}
	for query, says := range map[string]string{
		"": "nothing to plan", "remove=x": `no member "x"`, "insert=d&weight=0": "from 1 to",
		"insert=d&weight=99999999": "from 1 to", "update=x&weight=2": `no member "x"`,
	} {
		if p := decode[plan](t, url+"/api/v1/plan?"+query); !strings.Contains(p.Error, says) {
			t.Errorf("%q: got error %q, want %q", query, p.Error, says)
		}
	}
	if after := decode[state](t, url+"/api/v1/state"); len(after.Members) != 3 {
		t.Errorf("a plan changed the ring: %+v", after)
	}
}

// A large ring is drawn with at most 2,048 arcs, which still cover the whole circle.
func TestLargeRingsAreDrawnCoarsely(t *testing.T) {
	c := cluster(t, "a")[0]
	nodes := make([]membership.Node, 40)
	for i := range nodes {
		nodes[i] = membership.Node{ID: fmt.Sprint("n", i), Addr: "127.0.0.1:1", Weight: 2}
	}
	if err := c.Insert(t.Context(), nodes...); err != nil {
		t.Fatal(err)
	}
	_, url := serve(t, c, "")
	ring := decode[picture](t, url+"/api/v1/ring")
	sums, all := make(map[string]uint64), uint64(0)
	for _, a := range ring.Arcs {
		sums[ring.Nodes[a[1]]] += a[0]
		all += a[0]
	}
	if len(ring.Arcs) > 2048 || len(ring.Arcs) < 1500 || ring.Exact || all != ring.Circle {
		t.Errorf("%d arcs of %d in a circle of %d, exact %v", len(ring.Arcs), all, ring.Circle, ring.Exact)
	}
	for _, m := range decode[state](t, url+"/api/v1/state").Members {
		// Sampling adds a random error to the share of a node with 108 points. The IDs
		// are fixed, so the result is too: the largest error is 0.17.
		if got := float64(sums[m.ID]) / float64(all); math.Abs(got-m.Share) > 0.2*m.Share {
			t.Errorf("%s has %v of the circle, and a share of %v", m.ID, got, m.Share)
		}
	}
}

func TestEntitiesAppearOnlyWhileHosted(t *testing.T) {
	c := cluster(t, "a")[0]
	_, url := serve(t, c, "")
	check := func(wantJSON, wantHTML string) {
		t.Helper()
		if _, body, _ := get(t, url+"/api/v1/state"); !strings.Contains(body, wantJSON) {
			t.Errorf("no %s in %s", wantJSON, body)
		}
		if _, body, _ := get(t, url+"/ui"); !strings.Contains(strings.ReplaceAll(body, "</td><td>", " | "), wantHTML) {
			t.Errorf("no %s in %s", wantHTML, body)
		}
	}
	const none, hidden = `"entities":[]`, `"h-entities" hidden>`
	check(none, hidden)
	cancel := sibling.Of(c).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats {
		return membership.EntityStats{
			Kind: "cart", Active: 1, Dormant: 2, Moving: 3, MovedIn: 4, MovedOut: 5, Merged: 6, Discarded: 7, Expired: 8, Conflicts: 9, Refused: 10,
		}
	}})

	check(`"entities":[{"kind":"cart","active":1,"dormant":2,"moving":3,"moved_in":4,"moved_out":5,"merged":6,"discarded":7,"expired":8,"conflicts":9,"refused":10}]`,
		"<td>cart | 1 active, 2 dormant | 0 calls, slowest 0s | 0 waiting, 0 messages, 0 late alarms | 3 moving, 4 in, 5 out | "+
			"6 merged, 7 discarded, 8 expired, 9 conflicts, 10 refused, 0 crashed, 0 killed</td>")
	check(`"kind":"cart"`, `class="wide" aria-labelledby="h-entities">`)
	cancel()
	check(none, hidden)
	sibling.Of(c).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return membership.EntityStats{Kind: "cart", Draining: true} }})
	check(`"draining":true`, "<td>cart (draining) | 0 ")
	check(`"kinds_without_host":["cart"]`, "The entity kind cart has no host.")
	sibling.Of(c).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats {
		return membership.EntityStats{Kind: "lot", Store: true, StoreFault: "disk full", BacklogUnknown: true}
	}})

	check(`"store_fault":"disk full"`, "This node cannot use the store of the entity kind lot.")
	check(`"backlog_unknown":true`, "<td>lot | 0 active, the rest in the store | 0 calls, slowest 0s | 0 waiting, queue unknown")
	sibling.Of(c).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return membership.EntityStats{Kind: "mail", Parked: 2, Paused: true} }})
	check(`"type":"parked"`, "Kind mail: 2 parked messages or alarms")
	check(`"type":"paused"`, "0 late alarms, 2 parked, paused")
	sibling.Of(c).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return membership.EntityStats{Kind: "order", Undeliverable: 1} }})
	check(`"type":"undeliverable"`, "release cannot handle at least ")
}
