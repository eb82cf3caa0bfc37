//go:build unix && browser

package main

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

type object = map[string]any

// Prometheus evaluates each query on the series of a real scrape. The result must have a series
// with all the labels of the legend.
func TestPromtoolEvaluatesTheDashboard(t *testing.T) {
	queries, metrics := dashboard(t)
	var series, cases []object
	for _, m := range regexp.MustCompile(`(?m)^(clusterluck_\w+)(?:\{(.*)\})? \S+$`).FindAllStringSubmatch(metrics, -1) {
		series = append(series, object{"series": fmt.Sprintf(`%s{job="carts",instance="a",%s}`, m[1], m[2]), "values": "1+1x10"})
	}
	for _, q := range queries {
		expr := q.expand(t, "carts")
		for _, label := range regexp.MustCompile(`\{\{(\w+)`).FindAllStringSubmatch(q.LegendFormat, -1) {
			expr = fmt.Sprintf(`(%s) unless on (%s) vector(0)`, expr, label[1]) // drops the series without the label
		}
		cases = append(cases, object{"expr": "count(" + expr + ") > bool 0", "eval_time": "10m", "exp_samples": []object{{"labels": "{}", "value": 1}}})
	}
	evaluate(t, "1m", series, cases)
}

// Three nodes count at different constant rates. One job scrapes them every 10 s. The other does so once a
// minute, each at another offset, and misses a scrape. Both must show the same values, at every moment.
func TestPromtoolDashboardRatesSuitTheScrapeInterval(t *testing.T) {
	const steps, stepsPerScrape, missedScrape = 60, 6, 6
	var series, cases []object
	added := make(map[string]bool)
	for _, q := range dashboardQueries(t) {
		if !strings.Contains(q.Expr, "[") {
			continue
		}
		for _, name := range regexp.MustCompile(`clusterluck_\w+`).FindAllString(q.Expr, -1) {
			if added[name] {
				continue
			}
			added[name] = true
			buckets := []string{""}
			if strings.HasSuffix(name, "_bucket") {
				buckets = []string{`,le="1"`, `,le="+Inf"`}
			}
			for node := range 3 {
				var dense, sparse []string
				for step := range steps {
					value := fmt.Sprint(10_000 + 10*(node+1)*step)
					dense = append(dense, value)
					if step%stepsPerScrape != 2*node || step/stepsPerScrape == missedScrape && node == 0 {
						value = "_"
					}
					sparse = append(sparse, value)
				}
				for job, values := range map[string][]string{"dense": dense, "sparse": sparse} {
					for _, bucket := range buckets {
						labels := fmt.Sprintf(`{job=%q,instance="%d"%s}`, job, node, bucket)
						series = append(series, object{"series": name + labels, "values": strings.Join(values, " ")})
					}
				}
			}
		}
		// Near the missed scrape, Prometheus extrapolates less far. A node that drops out costs a sixth or more.
		expr := fmt.Sprintf("abs(sum(%s) / sum(%s) - 1) < bool 0.1", q.expand(t, "sparse"), q.expand(t, "dense"))
		for step := steps / 2; step < steps; step++ {
			cases = append(cases, object{"expr": expr, "eval_time": fmt.Sprint(10*step+5, "s"), "exp_samples": []object{{"labels": "{}", "value": 1}}})
		}
	}
	evaluate(t, "10s", series, cases)
}

// evaluate has promtool check the cases, on series that have a value for each interval.
func evaluate(t *testing.T, interval string, series, cases []object) {
	t.Helper()
	if len(cases) == 0 {
		t.Fatal("there is nothing to evaluate")
	}
	text, err := json.Marshal(object{"tests": []object{{"interval": interval, "input_series": series, "promql_expr_test": cases}}})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "test.yaml")
	write(t, path, string(text))
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
