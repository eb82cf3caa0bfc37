//go:build browser

package observe_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	scrapeInterval = 15 * time.Second
	observedFor    = 30 * time.Minute
)

// A load is a stream of calls at random times, to a server that answers capacity calls per second.
type load struct {
	capacity, factor float64
	deadline         time.Duration
	length           time.Duration // 0 for observedFor
	server           string        // "plain", "Async" without a bound, or "short mailbox"
}

// Handwritten series are steady, whereas a real node may turn a signal off and on.
func TestPromtoolAlertsOnASimulatedNode(t *testing.T) {
	tests := []struct {
		name  string
		load  load
		fires bool
	}{
		{"a heavy overload", load{20, 3, time.Second, 0, "plain"}, true},
		{"a slight one", load{20, 1.1, 5 * time.Second, 0, "plain"}, true},
		{"a very slight one", load{50, 1.015, 5 * time.Second, 0, "plain"}, true},
		{"a long deadline", load{20, 1.1, 30 * time.Second, 0, "plain"}, true},
		{"a slow handler", load{0.1, 2, 28 * time.Second, 0, "plain"}, true},
		{"timeouts inside Async functions", load{10, 2, time.Second, 0, "Async"}, true},
		{"a short mailbox", load{20, 1.1, 5 * time.Second, 0, "short mailbox"}, true},
		{"a short peak", load{50, 3, time.Second, 30 * time.Second, "plain"}, false},
		{"a load that fits", load{20, 0.9, 5 * time.Second, 0, "plain"}, false},
	}
	const alert = `ALERTS{alertname="ClusterluckServerOverloaded", alertstate="firing"}`
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			query := `absent(count_over_time(` + alert + `[30m]))`
			if tt.fires { // without a gap, in the second half
				query = `min_over_time((group(` + alert + `) or vector(0))[15m:15s])`
			}
			wantOne(t, scrapeUnder(t, tt.load), "group("+query+" == 1)")
		})
	}
}

// scrapeUnder offers a load, and returns the values of the server's series in the notation of promtool.
func scrapeUnder(t *testing.T, l load) map[string][]string {
	series := make(map[string][]string)
	synctest.Test(t, func(t *testing.T) {
		node := clustertest.New(t, 1, l.start).Nodes()[0]
		metrics := observe.Handler(node, nil)
		var offering sync.WaitGroup
		offering.Go(func() { l.offer(node) })

		for i := range int(observedFor/scrapeInterval) + 1 {
			addScrape(series, i, metrics)
			<-time.After(scrapeInterval)
		}
		offering.Wait()
	})
	return series
}

// addScrape appends the values of the scrape with the index i.
func addScrape(series map[string][]string, i int, metrics http.Handler) {
	reply := httptest.NewRecorder()
	metrics.ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(reply.Body.String()) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !strings.Contains(name, `"thumbnails"`) {
			continue
		}
		for len(series[name]) < i {
			series[name] = append(series[name], "_")
		}
		series[name] = append(series[name], value)
	}

	for name, values := range series {
		if len(values) == i { // the series has vanished
			series[name] = append(values, "stale")
		}
	}
}

func (l load) start(node *membership.Cluster) (*genserver.Server, error) {
	worker := make(chan struct{}, 1)
	work := func(ctx context.Context) (bool, error) {
		select {
		case worker <- struct{}{}:
			defer func() { <-worker }()
		case <-ctx.Done():
			return false, ctx.Err()
		}
		select {
		case <-time.After(time.Duration(float64(time.Second) / l.capacity)):
			return true, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}

	return genserver.Start(node.Kernel(), "thumbnails", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, _ int) (bool, error) {
			if l.server == "Async" {
				return genserver.Async(ctx, from, work)
			}
			return work(ctx)
		})
		if l.server == "short mailbox" {
			return s.SetMailbox(genserver.Mailbox{Len: 20, Policy: genserver.Reject})
		}
		return nil
	})
}

// offer makes the calls, and waits for them.
func (l load) offer(node *membership.Cluster) {
	random := rand.New(rand.NewPCG(1, 0))
	var calls sync.WaitGroup
	for end := time.Now().Add(cmp.Or(l.length, observedFor)); time.Now().Before(end); {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), l.deadline)
			defer cancel()
			_, _ = genserver.Call[bool](ctx, node.Kernel(), "thumbnails", "work", 0)
		})
		<-time.After(time.Duration(random.ExpFloat64() / (l.capacity * l.factor) * float64(time.Second)))
	}
	calls.Wait()
}

// wantOne evaluates the rules of deploy/alerts.yaml on the series, and checks that query is 1 at their end.
func wantOne(t *testing.T, series map[string][]string, query string) {
	type object = map[string]any
	rules, err := filepath.Abs("../deploy/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var input []object
	for name, values := range series {
		input = append(input, object{"series": strings.Replace(name, "{", `{job="p",instance="a",`, 1), "values": strings.Join(values, " ")})
	}

	step := fmt.Sprint(scrapeInterval.Seconds(), "s")
	check := object{"expr": query, "eval_time": "30m", "exp_samples": []object{{"labels": "{}", "value": 1}}}
	test, err := json.Marshal(object{
		"rule_files": []string{rules}, "evaluation_interval": step,
		"tests": []object{{"interval": step, "input_series": input, "promql_expr_test": []object{check}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, test, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
