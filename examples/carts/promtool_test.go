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

// Prometheus evaluates each query on the series of a real scrape. The result must have a series
// with all the labels of the legend.
func TestPromtoolEvaluatesTheDashboard(t *testing.T) {
	type object = map[string]any
	queries, metrics := dashboard(t)
	var series, cases []object
	for _, m := range regexp.MustCompile(`(?m)^(clusterluck_\w+)(?:\{(.*)\})? \S+$`).FindAllStringSubmatch(metrics, -1) {
		series = append(series, object{"series": fmt.Sprintf(`%s{job="carts",instance="a",%s}`, m[1], m[2]), "values": "1+1x10"})
	}
	for _, q := range queries {
		expr := strings.NewReplacer("$job", "carts", "$__rate_interval", "5m").Replace(q.Expr)
		for _, label := range regexp.MustCompile(`\{\{(\w+)`).FindAllStringSubmatch(q.LegendFormat, -1) {
			expr = fmt.Sprintf(`(%s) unless on (%s) vector(0)`, expr, label[1]) // drops the series without the label
		}
		cases = append(cases, object{"expr": "count(" + expr + ") > bool 0", "eval_time": "10m", "exp_samples": []object{{"labels": "{}", "value": 1}}})
	}
	text, err := json.Marshal(object{"tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": cases}}})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "test.yaml")
	write(t, path, string(text))
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
