package observe_test

import (
	"context"
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// samples maps "name{label=value,...}" to a value. A histogram has a _count and a _sum.
type samples map[string]float64

func scrape(t *testing.T, c prometheus.Collector) samples {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(c)
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	s := samples{}
	for _, f := range families {
		for _, m := range f.Metric {
			var pairs []string
			for _, l := range m.Label {
				pairs = append(pairs, l.GetName()+"="+l.GetValue())
			}
			name, labels := strings.TrimPrefix(f.GetName(), "clusterluck_"), "{"+strings.Join(pairs, ",")+"}"
			if h := m.Histogram; h != nil {
				s[name+"_count"+labels], s[name+"_sum"+labels] = float64(h.GetSampleCount()), h.GetSampleSum()
			} else {
				s[name+labels] = m.Gauge.GetValue() + m.Counter.GetValue()
			}
		}
	}
	return s
}

func (s samples) check(t *testing.T, want samples) {
	t.Helper()
	for series, value := range want {
		if got, ok := s[series]; !ok || math.Abs(got-value) > 1e-3 { // the fake network adds microseconds
			t.Errorf("%s = %v (exported: %t), want %v", series, got, ok, value)
		}
	}
}

func (s samples) count(name string) (n int) {
	for series := range s {
		if strings.HasPrefix(series, name+"{") {
			n++
		}
	}
	return n
}

func lint(t *testing.T, c prometheus.Collector) {
	t.Helper()
	if problems, err := testutil.CollectAndLint(c); err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, %v", problems, err)
	}
}

func TestCollectorReportsTheNode(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		mustCall(t.Context(), t, n2, "store@n1", "get", "")
		_, _ = call(t.Context(), n2, "store@n1", "fail", "")
		c := observe.NewCollector(n1)
		lint(t, c)
		scrape(t, c).check(t, samples{
			"members{status=alive}": 2, "members{status=down}": 0, "views_agree{}": 1, "ready{}": 1, "connections{}": 1,
			"server_handled_total{server=store}": 2, "server_failed_total{server=store}": 1, "server_lost_total{server=store}": 0,
		})
		unready := observe.NewCollectorWithProbe(n1, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		scrape(t, unready).check(t, samples{"ready{}": 0})

		if err := n1.Close(); err != nil {
			t.Fatal(err)
		}
		scrape(t, c).check(t, samples{"ready{}": 0})
	})
}

func TestCollectorReportsBrokenPaths(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.Config{Node: func(c *membership.Config) { c.NoRelay = c.ID == "n4" }}.New(t, 4)
		c.Network().Cut("n1", "n2")
		c.Network().Cut("n1", "n4")
		c.Network().Reset("n1", "n4")
		time.Sleep(time.Minute)
		scrape(t, observe.NewCollector(c.Node("n1"))).check(t, samples{"connections_relayed{}": 1, "members_unreachable{}": 1})
		scrape(t, observe.NewCollector(c.Node("n3"))).check(t, samples{"connections_relayed{}": 0, "relaying_connections{}": 1})

		testenv.CallSibling(c.Node("n1"), "ReportRegistry", []membership.Replica{{ID: "running", Unreachable: true}, {ID: "dead"}}, []string(nil))
		synctest.Wait()
		scrape(t, observe.NewCollector(c.Node("n1"))).check(t, samples{"members_unreachable{}": 2})
	})
}

func TestCollectorOfNilClusterFailsToRegister(t *testing.T) {
	if err := prometheus.NewRegistry().Register(observe.NewCollector(nil)); err == nil || !strings.Contains(err.Error(), "nil cluster") {
		t.Errorf("Register returned %v, want an error about the nil cluster", err)
	}
}

func TestIdleNodeExportsTheMetricsOfTheAlerts(t *testing.T) {
	alerts, err := os.ReadFile("../deploy/alerts.yaml")
	names := regexp.MustCompile(`clusterluck_(\w+)`).FindAllStringSubmatch(string(alerts), -1)
	if len(names) == 0 {
		t.Fatalf("no metrics in the alerts: %v", err)
	}
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		s := scrape(t, observe.NewCollector(n1))
		for _, name := range names {
			if s.count(name[1]) == 0 {
				t.Errorf("%s is not exported", name[0])
			}
		}
	})
}

func TestCollectorBoundsServerLabels(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		c := observe.NewCollector(n1)
		scrape(t, c)
		for i := range 150 {
			name := fmt.Sprint("a", i)
			startServer(t, n1, name)
			mustCall(t.Context(), t, n1, name, "get", "")
		}
		s := scrape(t, c)
		if got := s.count("server_handled_total"); got != 101 {
			t.Errorf("got %d server labels, want 100 and _OTHER", got)
		}
		s.check(t, samples{"server_handled_total{server=_OTHER}": 150 - 97}) // store and the node's two servers came first
	})
}

// A counter that falls is a reset to Prometheus, and its remaining value a burst.
func TestSharedServerCountersNeverFall(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		const handled = "server_handled_total{server=$cart}"
		c := observe.NewCollector(n1)
		use := func(name string, calls int) *genserver.Server {
			s := startServer(t, n1, name)
			for range calls {
				mustCall(t.Context(), t, n1, name, "get", "")
			}
			return s
		}
		stop := func(s *genserver.Server) {
			if err := s.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		first, second := use("$cart/1", 3), use("$cart/2", 2)
		scrape(t, c).check(t, samples{handled: 5})
		stop(first)
		scrape(t, c).check(t, samples{handled: 5})
		stop(second)
		use("$cart/2", 1)
		scrape(t, c).check(t, samples{handled: 6})
	})
}

func TestCollectorReportsEntitiesByKind(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		report := func(s membership.EntityStats) {
			testenv.RegisterStats(n1, func() membership.EntityStats { return s })
		}
		report(membership.EntityStats{
			Kind: "cart", Active: 1, Dormant: 2, Moving: 3, MovedIn: 4, MovedOut: 5, Merged: 6, Discarded: 7, Expired: 8, Conflicts: 9, Refused: 10,
		})
		report(membership.EntityStats{Kind: "bad\xff", Discarded: 1})
		for i := range 120 {
			report(membership.EntityStats{Kind: fmt.Sprint("k", i), Discarded: 1})
		}
		c := observe.NewCollector(n1)
		lint(t, c)
		scrape(t, c).check(t, samples{
			"entities{kind=cart,state=active}": 1, "entities{kind=cart,state=dormant}": 2, "entities{kind=cart,state=moving}": 3,
			"entities_moved_total{direction=in,kind=cart}": 4, "entities_moved_total{direction=out,kind=cart}": 5,
			"entities_merged_total{kind=cart}": 6, "entities_discarded_total{kind=cart}": 7, "entities_expired_total{kind=cart}": 8,
			"entity_conflicts_total{kind=cart}": 9, "entity_calls_refused_total{kind=cart}": 10,
			"entities_discarded_total{kind=_OTHER}": 1 + 120 - 99,
		})
	})
}
