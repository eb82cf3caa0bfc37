//go:build unix

package main

import (
	"cmp"
	"encoding/json"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/observe"
)

// A query is one target of a panel of the Grafana dashboard.
type query struct{ Expr, LegendFormat, Interval string }

// rateInterval returns the least value that Grafana gives $__rate_interval in q: four times the query's
// minimum step, which defaults to the 15 s that a data source assumes between scrapes. The minimum
// interval of a panel does not count as a scrape interval.
func (q query) rateInterval(t *testing.T) time.Duration {
	step, err := time.ParseDuration(cmp.Or(q.Interval, "15s"))
	if err != nil {
		t.Fatal(err)
	}
	return 4 * step
}

// expand returns the expression that Grafana sends to Prometheus for a job.
func (q query) expand(t *testing.T, job string) string {
	return strings.NewReplacer("$job", job, "$__rate_interval", q.rateInterval(t).String()).Replace(q.Expr)
}

func dashboardQueries(t *testing.T) (queries []query) {
	var d struct{ Panels []struct{ Targets []query } }
	if err := json.Unmarshal([]byte(read(t, "../../deploy/dashboard.json")), &d); err != nil {
		t.Fatal(err)
	}
	for _, panel := range d.Panels {
		queries = append(queries, panel.Targets...)
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return queries
}

// dashboard returns the dashboard's queries, and the metrics of a service that has had a request, of
// a pool and of a replicated store.
func dashboard(t *testing.T) (queries []query, metrics string) {
	p := start(t, "a", "cookie-of-the-dashboard-test")
	p.expect(t, "POST /carts/ada/tea", "200 1")
	return dashboardQueries(t), p.request(t, "GET /cluster/metrics") + poolMetrics(t) + storeMetrics(t)
}

// storeMetrics returns the series that a member exports for its replicated store. The service has none.
func storeMetrics(t *testing.T) (series string) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 1)
		if err := c.Store("n1").Set(t.Context(), "k", nil); err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		observe.Handler(c.Node("n1"), nil).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		series = strings.Join(regexp.MustCompile(`(?m)^.*store="kv".*\n`).FindAllString(w.Body.String(), -1), "")
	})
	return series
}

// poolMetrics returns the series that a member exports for its pool. The service has none.
func poolMetrics(t *testing.T) string {
	node, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := node.Pool("mail").Register(t.Context()); err != nil {
		t.Fatal(err)
	}

	w := httptest.NewRecorder()
	observe.Handler(node, node.WaitConverged).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	series := regexp.MustCompile(`(?m)^.*pool="mail".*\n`).FindAllString(w.Body.String(), -1)
	return strings.Join(series, "")
}

// A rate needs two samples, or its node is missing from a sum. Three intervals allow for a failed scrape.
func TestDashboardWindowsHoldThreeScrapes(t *testing.T) {
	const scrapeInterval = time.Minute // Prometheus's default
	for _, q := range dashboardQueries(t) {
		for _, m := range regexp.MustCompile(`\[(.*?)\]`).FindAllStringSubmatch(q.expand(t, "carts"), -1) {
			if window, err := time.ParseDuration(m[1]); err != nil || window < 3*scrapeInterval {
				t.Errorf("%s has a window of %s, want at least %v", q.Expr, m[1], 3*scrapeInterval)
			}
		}
	}
}

func TestDashboardUsesExportedMetricsAndLabels(t *testing.T) {
	queries, metrics := dashboard(t)
	for _, q := range queries {
		names := regexp.MustCompile(`clusterluck_\w+`).FindAllString(q.Expr, -1)
		if len(names) == 0 {
			t.Errorf("%s uses no metric", q.Expr)
		}
		for _, name := range names {
			series := regexp.MustCompile(`(?m)^` + name + `[ {].*`).FindString(metrics)
			if series == "" {
				t.Errorf("%s: the service does not export %s", q.Expr, name)
			}
			for _, label := range regexp.MustCompile(`\{\{(\w+)`).FindAllStringSubmatch(q.LegendFormat, -1) {
				if label[1] != "instance" && !strings.Contains(series, label[1]+`="`) {
					t.Errorf("%s: %s has no label %s", q.Expr, name, label[1])
				}
			}
		}
	}
}
