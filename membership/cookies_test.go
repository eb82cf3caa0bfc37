package membership_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A record collects log output and error messages, so that a test can search them, for
// example for secrets.
type record struct {
	mu   sync.Mutex
	text strings.Builder
}

func (r *record) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *record) noSecrets(t *testing.T, cookies ...string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range cookies {
		if secret := strings.TrimPrefix(c, "clk1-"); strings.Contains(r.text.String(), secret) {
			t.Error("a cookie is shown")
		}
	}
	if r.text.Len() == 0 {
		t.Error("nothing is recorded")
	}
}

// echoNode starts a node on a loopback port, with an echo server.
func echoNode(t *testing.T, id, dir, cookie string, log io.Writer) *membership.Cluster {
	t.Helper()
	config := processConfig(id, cookie)
	config.Dir = dir
	config.Logger = slog.New(slog.NewJSONHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c, err := membership.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_, err = genserver.Start(c.Kernel(), "echo", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "say", func(_ context.Context, _ genserver.From, x string) (string, error) { return x, nil })
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// callAll makes all nodes call each other in a loop until stop is called. stop returns the
// number of calls.
func callAll(t *testing.T, nodes []*membership.Cluster) (stop func() int64) {
	ctx, cancel := context.WithCancel(t.Context())
	var calls atomic.Int64
	var wait sync.WaitGroup
	for _, from := range nodes {
		for _, to := range nodes {
			wait.Go(func() {
				for ctx.Err() == nil {
					if _, err := genserver.Call[string](t.Context(), from.Kernel(), "echo@"+to.ID(), "say", "x"); err != nil {
						t.Errorf("%s calls %s: %v", from.ID(), to.ID(), err)
						return
					}
					calls.Add(1)
					if from == to { // a local call never waits, so its loop would starve the network poller
						<-time.After(time.Millisecond)
					}
				}
			})
		}
	}
	return func() int64 {
		cancel()
		wait.Wait()
		return calls.Load()
	}
}

// rotated waits until each node has emitted the given number of Rotated events, and
// returns the Why of the last one.
func rotated(t *testing.T, times int, nodes ...*membership.Cluster) (why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, c := range nodes {
		left := times
		for e := range c.EventsSince(ctx, 0) {
			if e.Kind == membership.Rotated {
				why = e.Why
				if left--; left == 0 {
					break
				}
			}
		}
		if left > 0 {
			t.Fatalf("%s is missing %d Rotated events", c.ID(), left)
		}
	}
	return why
}

func cookieID(t *testing.T, cookie string) string {
	t.Helper()
	id, err := transport.CookieID(cookie)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// A rotation must not fail a single call between running members. Afterward, a node that
// has only the old cookie must be rejected.
func TestCookiesRotateUnderLoad(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	said := new(record)
	fresh := transport.NewCookie()
	oldID, freshID := cookieID(t, cookie), cookieID(t, fresh)
	ok := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	refused := func(what string, err, want error, late ...string) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("%s: got %v", what, err)
		}
		fmt.Fprintln(said, err)
		for _, id := range []string{"n1", "n2", "n3"} {
			if strings.Contains(err.Error(), id) != slices.Contains(late, id) {
				t.Errorf("%s: got %q, want it to name %v", what, err, late)
			}
		}
	}
	var nodes []*membership.Cluster
	for i := range 3 {
		nodes = append(nodes, echoNode(t, name(i), "", cookie, said))
	}
	awayDir := t.TempDir()
	away := echoNode(t, "away", awayDir, cookie, said)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	for _, c := range []*membership.Cluster{n2, n3, away} {
		ok("meet", c.Meet(ctx, n1.Addr()))
	}
	for _, c := range []*membership.Cluster{n1, n2, n3} {
		ok("agree", c.WaitConverged(ctx))
	}
	ok("close", away.Close())
	stop := callAll(t, nodes)

	ok("tell n1", n1.SetCookies(ctx, cookie, fresh))
	refused("to use a cookie that others lack", n1.RotateCookie(ctx, freshID, membership.CookieUsed), membership.ErrBehind, "n2", "n3")
	ok("tell n2", n2.SetCookies(ctx, cookie, fresh))
	refused("to use a cookie that n3 lacks", n2.RotateCookie(ctx, freshID, membership.CookieUsed), membership.ErrBehind, "n3")
	ok("tell n3", n3.SetCookies(ctx, cookie, fresh))
	refused("to drop the old cookie too early", n1.RotateCookie(ctx, oldID, membership.CookieDropped), membership.ErrCookie)
	ok("use the new cookie", n1.RotateCookie(ctx, freshID, membership.CookieUsed))
	if why := rotated(t, 1, nodes...); why != "cookie "+freshID+" is in use" {
		t.Errorf("the Rotated event has the reason %s", why)
	}
	list, err := n3.Cookies(ctx)
	ok("cookies", err)
	for _, c := range list {
		want := membership.CookieAccepted
		if c.ID == freshID {
			want = membership.CookieUsed
		}
		if len(list) != 2 || c.Phase != want || len(c.Behind) > 0 {
			t.Errorf("after the second step: %+v", list)
		}
	}
	ok("n2 reads its old files again", n2.SetCookies(ctx, cookie, fresh))
	ok("drop the old cookie", n2.RotateCookie(ctx, oldID, membership.CookieDropped))
	rotated(t, 2, nodes...)
	ok("n3 reads its old files again", n3.SetCookies(ctx, cookie, fresh))
	if accepted, _ := n3.Kernel().CookieIDs(); !slices.Equal(accepted, []string{freshID}) {
		t.Errorf("n3 accepts %v", accepted)
	}

	away = echoNode(t, "away", awayDir, cookie, said)
	for _, c := range nodes {
		if err := away.Meet(ctx, c.Addr()); err == nil || !strings.Contains(err.Error(), "cookie, role or version differs") {
			t.Errorf("with the old cookie %s is met: %v", c.ID(), err)
		}
	}
	ok("tell the one that was away", away.SetCookies(ctx, fresh))
	ok("meet with the new cookie", away.Meet(ctx, n1.Addr()))
	if calls := stop(); calls < 100 {
		t.Errorf("only %d calls were made", calls)
	}
	for _, c := range nodes {
		for _, e := range c.Why("n1").Evidence {
			_ = json.NewEncoder(said).Encode(e)
		}
	}
	said.noSecrets(t, cookie, fresh)
}

// An admin client can continue a rotation through any member. An observer cannot even list
// the cookie IDs.
func TestOperatorsRotateCookies(t *testing.T) {
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Cookie = "", cookie }}, 2, func(w *world) {
		n1, n2 := w.Node("n1"), w.Node("n2")
		accepted, _ := n1.Kernel().CookieIDs()
		before, fresh := accepted[0], transport.NewCookie()
		tool := func(role transport.Role) membership.Operator {
			k, err := transport.Start(w.Context(), transport.Config{ID: "tool" + role.String(), Role: role, Cookie: cookie, Network: w.Network().Host("tool")})
			w.ok("start a tool", err)
			w.Cleanup(k.Abort)
			_, err = k.Connect(w.Context(), n2.Addr())
			w.ok("connect", err)
			return membership.Operator{Kernel: k, Node: "n2"}
		}
		admin, observer := tool(transport.RoleAdmin), tool(transport.RoleObserver)
		if _, err := observer.Cookies(w.Context()); !errors.Is(err, transport.ErrDenied) {
			t.Errorf("an observer's Cookies returned %v, want ErrDenied", err)
		}
		for _, c := range w.Nodes() {
			w.ok("add", c.SetCookies(w.Context(), cookie, fresh))
		}
		// No node dials with a cookie that is only accepted, since nodes that lack it would reject
		// the connection.
		w.ok("accept", admin.RotateCookie(w.Context(), cookieID(t, fresh), membership.CookieAccepted))
		elapse(time.Second)
		for _, c := range w.Nodes() {
			if accepted, _ := c.Kernel().CookieIDs(); !slices.Equal(accepted, []string{before, cookieID(t, fresh)}) {
				t.Errorf("%s uses the first of %v", c.ID(), accepted)
			}
		}
		list, err := admin.Cookies(w.Context())
		if err != nil || len(list) != 2 {
			t.Errorf("a tool sees %v, %v", list, err)
		}
		if err := admin.RotateCookie(w.Context(), "0123456789abcdef", membership.CookieUsed); !errors.Is(err, membership.ErrBehind) || !strings.Contains(err.Error(), "n1, n2") {
			t.Errorf("using a cookie that no member has returned %v", err)
		}
		w.ok("use", admin.RotateCookie(w.Context(), cookieID(t, fresh), membership.CookieUsed))
		elapse(time.Second)
		w.ok("drop", admin.RotateCookie(w.Context(), before, membership.CookieDropped))
		elapse(time.Second)
		w.ok("accept again", admin.RotateCookie(w.Context(), before, membership.CookieAccepted))
		elapse(time.Second)
		for _, c := range w.Nodes() {
			if accepted, _ := c.Kernel().CookieIDs(); !slices.Equal(accepted, []string{cookieID(t, fresh), before}) {
				t.Errorf("%s accepts %v", c.ID(), accepted)
			}
		}
	})
}

// An outdated cookie file must not restore a dropped cookie, which may have been dropped
// because it leaked.
func TestDroppedCookiesAreRefused(t *testing.T) {
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Cookie = "", cookie }}, 2, func(w *world) {
		n1, fresh := w.Node("n1"), transport.NewCookie()
		for _, c := range w.Nodes() {
			w.ok("add", c.SetCookies(w.Context(), cookie, fresh))
		}
		w.ok("use", n1.RotateCookie(w.Context(), cookieID(t, fresh), membership.CookieUsed))
		elapse(time.Second)
		w.ok("drop", n1.RotateCookie(w.Context(), cookieID(t, cookie), membership.CookieDropped))
		elapse(time.Second)
		if err := n1.SetCookies(w.Context(), cookie); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("SetCookies with only the dropped cookie returned %v", err)
		}
		if accepted, _ := n1.Kernel().CookieIDs(); !slices.Equal(accepted, []string{cookieID(t, fresh)}) {
			t.Errorf("n1 accepts %v", accepted)
		}
	})
}
