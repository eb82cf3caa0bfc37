//go:build postgres && linux

package stores_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// Each subtest runs three services under load through a fault of their database, with no operator.
func TestPostgresServicesSurviveOutages(t *testing.T) {
	programs := t.TempDir()
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", filepath.Join(programs, "host"), "./integration/stores/testdata/service")
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", programs, "./cmd/clusterluck")

	for _, tt := range []struct {
		name, cause string
		begin       outage
	}{
		{"restart", "connect", stoppedServer},
		{"read-only period", "read-only", readOnlyPeriod},
		{"switchover", "standby", switchover},
		{"blackhole", "no reply", blackhole},
		{"full disk", "No space left", fullDiskForAllWrites},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f, s := newServiceFleet(t, programs), newServer(t)
			r := newRelay(t, s.port)
			f.startReady(s, r, "a", "b", "c")
			f.underLoad(func() {
				repair := tt.begin(t, s, r)
				f.await("an error names the cause", func() bool { return strings.Contains(f.lastFailure(), tt.cause) })
				f.awaitMetric("store_failing", 1, "a", "b", "c")
				f.wantAlert("a", "ClusterluckEntityStoreFailing")
				f.command(programs, "a", 6, tt.cause, "check")
				f.awaitProbe("a", "readyz", http.StatusOK)
				repair()
				f.awaitRecovery()
				f.awaitMetric("store_failing", 0, "a", "b", "c")
			})
			if log, _ := os.ReadFile(filepath.Join(f.dir, "log")); strings.Contains(string(log), "giving up this host's keys") {
				t.Error("a shared outage has moved keys")
			}
		})
	}

	for _, delay := range []time.Duration{3 * time.Second, 10 * time.Second} {
		t.Run(fmt.Sprint("new connections take ", delay), func(t *testing.T) {
			f, s := newServiceFleet(t, programs), newServer(t)
			r := newRelay(t, s.port)
			f.startReady(s, r, "a", "b", "c")
			f.underLoad(func() {
				slowConnections(t, s, r, delay)
				f.awaitRecovery()
				f.awaitMetric("store_failing", 0, "a", "b", "c")
			})
			if log, _ := os.ReadFile(filepath.Join(f.dir, "log")); strings.Contains(string(log), "giving up this host's keys") {
				t.Error("slow connections have moved keys")
			}
		})
	}

	t.Run("one host is cut off", func(t *testing.T) {
		f, s := newServiceFleet(t, programs), newServer(t)
		own := newRelay(t, s.port)
		f.startReady(s, newRelay(t, s.port), "a", "b")
		f.startReady(s, own, "c")
		var repair func()
		f.underLoad(func() {
			repair = blackhole(t, s, own)
			began := time.Now()
			f.awaitMetric("withdrawn", 1, "c")
			t.Logf("the host gave up its keys within %v", time.Since(began).Round(time.Second))
			f.awaitRecovery()
		}, func() {
			repair()
			f.awaitMetric("withdrawn", 0, "c")
		})
	})

	for name, begin := range map[string]outage{"start while the server is down": stoppedServer, "start without a free connection": noFreeConnection} {
		t.Run(name, func(t *testing.T) {
			f, s := newServiceFleet(t, programs), newServer(t)
			r := newRelay(t, s.port)
			repair := begin(t, s, r)
			f.startService(s, r, "a")
			f.await("the readiness probe names the store", func() bool {
				_, body := f.get("a", "readyz")
				return strings.Contains(body, "store is unavailable")
			})
			f.awaitProbe("a", "healthz", http.StatusOK)
			repair()
			f.awaitProbe("a", "readyz", http.StatusOK)
			f.awaitRecovery()
		})
	}
}

// fullDiskForAllWrites extends fullDisk to new rows.
func fullDiskForAllWrites(t *testing.T, s *server, r *relay) func() {
	repair, admin := fullDisk(t, s, r), s.open(t)
	execute(t, admin, `CREATE TRIGGER full_disk_insert BEFORE INSERT ON clusterluck_entities FOR EACH ROW EXECUTE FUNCTION full_disk()`)
	return func() {
		execute(t, admin, `DROP TRIGGER full_disk_insert ON clusterluck_entities`)
		repair()
	}
}

func noFreeConnection(t *testing.T, s *server, _ *relay) func() {
	const limit = 4
	s.crash()
	must(t, s.start(fmt.Sprint("--max_connections=", limit)))
	db := s.open(t)
	var releases []func() error
	for len(releases) < limit {
		eventually(t, time.Minute, func() error { // the connection that start has made may linger
			conn, err := db.Conn(t.Context())
			if err == nil {
				releases = append(releases, conn.Close)
			}
			return err
		})
	}
	return func() {
		for _, release := range releases {
			release()
		}
		db.Close()
	}
}

// A serviceFleet is a fleet of the program testdata/service.
type serviceFleet struct {
	*fleet
	programs string
	web      map[string]string // the HTTP addresses, by ID
}

func newServiceFleet(t *testing.T, programs string) *serviceFleet {
	f := newFleet(t)
	f.update = func(ctx context.Context, key string, n int) error {
		_, err := entity.Method[int, struct{}]{Kind: "ledger", Name: "append"}.Call(ctx, f.node, key, n)
		return err
	}
	f.read = func(ctx context.Context, key string) ([]int, error) {
		return entity.View[struct{}, []int]{Kind: "ledger", Name: "read"}.Call(ctx, f.node, key, struct{}{})
	}
	return &serviceFleet{fleet: f, programs: programs, web: make(map[string]string)}
}

// startService starts a service that reaches s through r.
func (f *serviceFleet) startService(s *server, r *relay, id string) {
	f.Helper()
	relayed := server{password: s.password, port: r.port}
	f.web[id] = fmt.Sprint("127.0.0.1:", proc.ReservePort(f.T))
	f.start(f.programs, id, "-store", relayed.url(), "-http", f.web[id])
}

func (f *serviceFleet) startReady(s *server, r *relay, ids ...string) {
	f.Helper()
	for _, id := range ids {
		f.startService(s, r, id)
		f.awaitProbe(id, "readyz", http.StatusOK)
	}
}

func (f *serviceFleet) get(id, route string) (status int, body string) {
	f.Helper()
	resp, err := http.Get("http://" + f.web[id] + "/cluster/" + route)
	must(f.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(f.T, err)
	return resp.StatusCode, string(text)
}

func (f *serviceFleet) awaitProbe(id, route string, want int) {
	f.Helper()
	f.await(fmt.Sprintf("%s of %s returns %d", route, id, want), func() bool {
		status, _ := f.get(id, route)
		return status == want
	})
}

// awaitMetric waits until a gauge of the ledger has a value on each of the hosts.
func (f *serviceFleet) awaitMetric(name string, value int, ids ...string) {
	f.Helper()
	sample := fmt.Sprintf("clusterluck_entity_%s{kind=\"ledger\"} %d\n", name, value)
	for _, id := range ids {
		f.await(id+" reports "+sample, func() bool {
			pause(f.Context(), 250*time.Millisecond) // a scrape is costly
			_, metrics := f.get(id, "metrics")
			return strings.Contains(metrics, sample)
		})
	}
}

// awaitRecovery waits until a call to each of 30 keys has succeeded, which involves every host, and
// logs how long that took.
func (f *serviceFleet) awaitRecovery() {
	f.Helper()
	began := time.Now()
	for i := range 30 {
		f.await("a call succeeds", func() bool {
			ctx, cancel := context.WithTimeout(f.Context(), time.Second)
			defer cancel()
			return f.update(ctx, fmt.Sprint("recovery", i), i) == nil
		})
	}
	f.Logf("calls succeeded again within %v", time.Since(began).Round(time.Millisecond))
}

// wantAlert has promtool check that an alert fires if a host's metrics stay as they are.
func (f *serviceFleet) wantAlert(id, alert string) {
	f.Helper()
	type object = map[string]any
	_, metrics := f.get(id, "metrics")
	var series []object
	for _, m := range regexp.MustCompile(`(?m)^(clusterluck_entity_store\w+)\{(.*)\} (\S+)$`).FindAllStringSubmatch(metrics, -1) {
		series = append(series, object{"series": fmt.Sprintf(`%s{job="j",instance=%q,%s}`, m[1], id, m[2]), "values": m[3] + "x5"})
	}
	rules, err := filepath.Abs(filepath.Join(root, "deploy", "alerts.yaml"))
	must(f.T, err)
	firing := object{
		"expr": fmt.Sprintf(`count(ALERTS{alertname=%q,alertstate="firing",kind="ledger"})`, alert), "eval_time": "2m",
		"exp_samples": []object{{"labels": "{}", "value": 1}},
	}
	text, err := json.Marshal(object{ // JSON is YAML
		"rule_files": []string{rules}, "tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": []object{firing}}},
	})
	must(f.T, err)
	file := filepath.Join(f.dir, "alerts_test.yaml")
	must(f.T, os.WriteFile(file, text, 0o600))
	if out, err := exec.CommandContext(f.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		f.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
