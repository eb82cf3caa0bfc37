package main

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

const demonstration = `a and b wrote concurrently, creating siblings: ["eggs" "milk"]
d joined, a left and b stopped; d reads: ["eggs" "milk"]
c replaced both siblings: ["eggs and milk"]
d stopped too, and c cannot write: too few replicas of the key have replied
`

// The program runs on an in-memory network here.
func TestDemonstration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		var out strings.Builder
		err := demonstrate(t.Context(), &out, func(id string) membership.Config {
			return membership.Config{ID: id, Addr: id + ":7022", Cookie: cookie, Network: network.Host(id)}
		})
		if err != nil || out.String() != demonstration {
			t.Errorf("printed\n%s\nand ended with %v; want\n%s", &out, err, demonstration)
		}
	})
}

// The program runs as a user would start it, on loopback.
func TestRun(t *testing.T) {
	var out, errs strings.Builder
	if code := run(t.Context(), nil, &out, &errs); code != 0 || out.String() != demonstration {
		t.Errorf("exit %d, and printed\n%s%s", code, &out, &errs)
	}
}

func TestServeRejectsUnsafeSettings(t *testing.T) {
	for _, tt := range []struct{ variable, value string }{
		{"CLUSTERLUCK_DATA_DIR", ""}, {"CLUSTERLUCK_LEAVE_ON_EXIT", "true"}, {"CLUSTERLUCK_EVICT_AFTER", "1m"},
	} {
		t.Run(tt.variable, func(t *testing.T) {
			t.Setenv("CLUSTERLUCK_KEY", transport.NewCookie())
			t.Setenv("CLUSTERLUCK_DATA_DIR", t.TempDir())
			t.Setenv(tt.variable, tt.value)
			var out strings.Builder
			if code := run(t.Context(), []string{"serve"}, &out, &out); code != 1 || !strings.Contains(out.String(), tt.variable) {
				t.Errorf("exit %d, and printed %q; want 1, and the variable's name", code, &out)
			}
		})
	}
}
