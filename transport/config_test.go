package transport_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// Every function that takes a cookie reports an invalid one as this package's ErrConfig.
func TestInvalidCookieErrors(t *testing.T) {
	_, start := transport.Start(t.Context(), transport.Config{ID: "a", Cookie: "short"})
	_, derive := transport.DeriveCookie("short", transport.RoleObserver)
	_, id := transport.CookieID("")
	for name, err := range map[string]error{"Start": start, "DeriveCookie": derive, "CookieID": id} {
		if !errors.Is(err, transport.ErrConfig) || !strings.HasPrefix(err.Error(), "transport: ") || strings.Contains(err.Error(), "session") {
			t.Errorf("%s: %v, want an error of package transport that wraps %q", name, err, transport.ErrConfig)
		}
	}
}

// Printing a Config or a Kernel must not reveal a cookie.
func TestCookiesAreNotPrinted(t *testing.T) {
	k := node(t, "ada", func(c *transport.Config) { c.AcceptCookies = []string{transport.NewCookie()} })
	k.Close() // so that printing does not race with the node
	c := transport.Config{ID: "ada", Cookie: cookie, AcceptCookies: []string{cookie}}
	for _, value := range []any{k, c, &c, struct{ C transport.Config }{c}} {
		for _, format := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
			if text := fmt.Sprintf(format, value); strings.Contains(text, "clk1-") || !strings.Contains(text, "ada") {
				t.Errorf("%s of a %T: %s", format, value, text)
			}
		}
	}
}

// The maximum Duration works as an unlimited timeout, without overflow.
func TestLongestDurations(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) { c.CallTimeout, c.DrainTimeout = math.MaxInt64, math.MaxInt64 })
		box := record(w, w.start("b", nil), "box", -1)
		w.connect(a, "b")
		arrived := func() []transport.Delivery {
			settle()
			box.mu.Lock()
			defer box.mu.Unlock()
			return slices.Clone(box.got)
		}

		longest, cancel := context.WithTimeout(context.Background(), math.MaxInt64)
		defer cancel()
		ended := make(chan error, 2)
		for _, ctx := range []context.Context{longest, context.Background()} {
			go func() {
				_, err := a.Call(ctx, "b", "box", transport.Message{})
				ended <- err
			}()
		}
		calls := arrived()
		if len(calls) != 2 {
			t.Fatalf("%d calls arrived, want 2", len(calls))
		}
		for _, d := range calls {
			if left := time.Until(d.Deadline); left < 24*time.Hour {
				t.Errorf("the handler is told that its caller waits for %v", left)
			}
			d.Call.Reply(nil)
		}
		for range calls {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}

		w.net.Hold("a", "b")
		if err := a.Cast(w.t.Context(), "b", "box", transport.Message{}); err != nil {
			t.Error(err)
		}
		time.AfterFunc(time.Second, func() { w.net.Heal("a", "b") })
		a.Close()
		if n := len(arrived()); n != 3 {
			t.Errorf("%d messages arrived, want 3", n)
		}
	})
}

func TestInvalidWindowMax(t *testing.T) {
	for _, c := range []transport.Config{{WindowMax: -1}, {WindowMax: 1 << 20}, {Window: 8 << 20, WindowMax: 4 << 20}, {WindowMax: 1<<30 + 1}} {
		c.ID, c.Cookie = "a", cookie
		if _, err := transport.Start(t.Context(), c); !errors.Is(err, transport.ErrConfig) || !strings.Contains(err.Error(), "WindowMax") {
			t.Errorf("Window %d, WindowMax %d: got %v, want an ErrConfig that names WindowMax", c.Window, c.WindowMax, err)
		}
	}
}
