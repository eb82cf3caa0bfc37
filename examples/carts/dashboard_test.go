//go:build unix

package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

// A query is one target of a panel of the Grafana dashboard.
type query struct{ Expr, LegendFormat string }

// dashboard returns the dashboard's queries, and the metrics of a service that has had a request.
func dashboard(t *testing.T) (queries []query, metrics string) {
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
	p := start(t, "a", "cookie-of-the-dashboard-test")
	p.expect(t, "POST /carts/ada/tea", "200 1")
	return queries, p.request(t, "GET /cluster/metrics")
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
