package clusterhttp_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

func TestPageShowsBrokenPaths(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.Config{Node: func(c *membership.Config) { c.NoRelay = c.ID == "n4" }}.New(t, 4)
		c.Network().Cut("n1", "n2")
		c.Network().Cut("n1", "n4")
		c.Network().Reset("n1", "n4")
		time.Sleep(time.Minute)
		h, err := clusterhttp.New(c.Node("n1"), clusterhttp.Config{GuardedByCaller: true})
		if err != nil {
			t.Fatal(err)
		}
		for path, wants := range map[string][]string{
			"/ui":             {"This node reaches n2 only through n3 and cannot reach n4.", "CLUSTERLUCK_ADVERTISE to a subnet", "<td>relayed by n3</td>"},
			"/api/v1/state":   {`"via":"n3"`, `"unreachable":true`, `"trouble":true`},
			"/api/v1/history": {"the connection to n2 is relayed by n3", "n4 is alive, but this node cannot connect to it"},
		} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			for _, want := range wants {
				if !strings.Contains(w.Body.String(), want) {
					t.Errorf("%s lacks %q:\n%s", path, want, w.Body)
				}
			}
		}
	})
}
