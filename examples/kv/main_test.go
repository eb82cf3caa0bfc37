package main

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// The program runs on an in-memory network here.
func TestShow(t *testing.T) {
	const want = `a and b wrote concurrently, creating siblings: ["eggs" "milk"]
c read both siblings and replaced them while a was down: ["eggs and milk"]
c cannot write without a quorum: too few owners of the key are reachable
`
	synctest.Test(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		var out strings.Builder
		err := show(t.Context(), &out, func(id string) membership.Config {
			return membership.Config{ID: id, Addr: id + ":7022", Cookie: cookie, Network: network.Host(id)}
		})
		if err != nil || out.String() != want {
			t.Errorf("printed\n%s\nand ended with %v; want\n%s", out.String(), err, want)
		}
	})
}

// The program runs as a user would start it, on loopback.
func TestRun(t *testing.T) {
	var out, errs strings.Builder
	if code := run(t.Context(), &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	if last := "c cannot write without a quorum: "; !strings.Contains(out.String(), last) {
		t.Errorf("printed\n%s\nwant %q in it", out.String(), last)
	}
}
