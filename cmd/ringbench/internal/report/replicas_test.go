package report_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
)

// replicated returns the rows of one configuration of seven nodes.
func replicated(algo string, probes int, peak, replicaPeak float64) []result.Row {
	rows := append(measured(algo, 7, 20, peak), exact(algo, 7, "peak-replica", "x mean", replicaPeak))
	for i := range rows {
		if probes > 0 {
			rows[i].Points, rows[i].Probes = 160, probes
		}
	}
	return rows
}

// inZones gives f three replicas in zones of 3, 3 and 1 nodes.
func inZones(f *result.File) *result.File {
	f.Settings.Replicas, f.Settings.Zones = 3, 3
	f.Settings.Clusters = []result.Cluster{{Nodes: 7, Zones: zones.List{
		{Name: "east", Nodes: 3, Weight: 3}, {Name: "north", Nodes: 3, Weight: 3}, {Name: "west", Nodes: 1, Weight: 1},
	}}}
	return f
}

func TestReplicaLoadThatIgnoresZonesIsNotBest(t *testing.T) {
	marks := map[string]string{"table": `%s \*`, "md": `\*\*%s\*\*`, "html": `class="best"[^>]*>(<[^>]*>)*%s|lowest is %[1]s`}
	for _, tt := range []struct {
		name            string
		replicas, zones int
		best, other     string
	}{
		{"zones", 3, 3, "2.33", "1.04"},
		{"one zone", 3, 1, "1.04", "2.33"},
		{"one replica", 1, 3, "1.04", "2.33"},
	} {
		f := inZones(run(replicated("ring", 1, 1.2, 2.33), replicated("partition", 0, 1.3, 2.5), replicated("rendezvous", 0, 1.1, 1.04)))
		f.Settings.Replicas, f.Settings.Zones = tt.replicas, tt.zones
		for format, mark := range marks {
			text := write(t, format, f)
			marked := func(value string) bool { return regexp.MustCompile(fmt.Sprintf(mark, value)).MatchString(text) }
			if !marked(tt.best) || marked(tt.other) {
				t.Errorf("%s, %s: %s is marked: %v, and %s: %v; want only the first", tt.name, format, tt.best, marked(tt.best), tt.other, marked(tt.other))
			}
		}
	}
}

func TestLookupThatIgnoresZonesIsNotBest(t *testing.T) {
	rows := []result.Row{exact("ring", 7, "top3", "ns", 77), exact("rendezvous", 7, "top3", "ns", 55)}
	if text := write(t, "md", run(rows)); !strings.Contains(text, "**55") {
		t.Errorf("without zones, the fastest lookup is not marked:\n%s", text)
	}
	if text := write(t, "md", inZones(run(rows))); strings.Contains(text, "**55") {
		t.Errorf("the lookup that ignores zones is marked:\n%s", text)
	}
}

func TestUnknownZonesMayMatter(t *testing.T) {
	f := run(replicated("ring", 1, 1.2, 1.2), replicated("rendezvous", 0, 1.01, 1.01))
	f.Settings.Replicas, f.Settings.Zones = 3, 1
	f.Settings.Clusters = []result.Cluster{{Nodes: 7, ZonesUnknown: true}}
	if got := strings.Join(report.Words(f), "\n"); !strings.Contains(got, "Recommendation: ring") {
		t.Errorf("want the algorithm that would obey zones:\n%s", got)
	}
}

func TestEveryFormatShowsTheBasisOfReplicaFigures(t *testing.T) {
	f := inZones(run(replicated("ring", 1, 1.2, 2.33), replicated("rendezvous", 0, 1.1, 1.04)))
	for _, format := range []string{"table", "md", "html", "csv", "bench"} {
		text := write(t, format, f)
		for _, want := range []string{"3 nodes in east, 3 in north, 1 in west", "AppendZoneOwners", "AppendOwners", "words"} {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q", format, want)
			}
		}
	}
}

func TestSummaryIsSafeForReplicas(t *testing.T) {
	one, two := replicated("ring", 1, 1.2, 2.4), replicated("ring", 2, 1.05, 2.35)
	uneven := with(inZones(run(one, two)), func(r *result.Row) { r.Detail = map[string]float64{"zone_load": 2.33} })
	owners := func(rows []result.Row) []result.Row { return rows[:2] }
	ownNodes := inZones(run(owners(one), measured("rendezvous", 7, 20, 1.01)))
	ownNodes.Settings.Topology = &result.Topology{Source: "nodes.txt"}
	for _, tt := range []summaryCase{
		{"probes", inZones(run(one, two)), "Without replicas: ring (160 points, 2 probes); with probes, one change can replace all replicas.\n" +
			"Recommendation: ring (160 points), the only one that suits replicas."},
		{"probes, if replicas were not measured", run(owners(one), owners(two)), "For replicated data: ring (160 points); with probes, one change can replace all replicas.\n" +
			"Recommendation: ring (160 points, 2 probes) (not for replicas),"},
		{"only probes", inZones(run(two, measured("multiprobe", 7, 20, 1.3))), "For replicated data: use --probes 1;"},
		{"ignored zones", inZones(run(one, replicated("rendezvous", 0, 1.01, 1.01))), "Without replicas: rendezvous; its replicas would ignore zones.\nRecommendation: ring (160 points),"},
		{"ignored zones, if replicas were not measured", inZones(run(owners(one), owners(two), measured("rendezvous", 7, 20, 1.1))), "For replicated data: ring (160 points);"},
		{"the user's zones, if replicas were not measured", ownNodes, "For replicated data: ring (160 points).\nRecommendation: rendezvous (ignores zones),"},
		{"nothing obeys zones", inZones(run(measured("jump", 7, 20, 1.3), replicated("rendezvous", 0, 1.01, 1.01))), "Recommendation: rendezvous (ignores zones),"},
		{"no zones to ignore", run(one, replicated("rendezvous", 0, 1.01, 1.01)), "Recommendation: rendezvous,"},
		{"only the zones' part is beyond points", uneven, "ring (160 points) at 2.40x; unequal zones cause 2.33x at any number of points."},
	} {
		if got := strings.Join(report.Words(tt.f), "\n"); !strings.Contains(got, tt.want) {
			t.Errorf("%s: the summary lacks %q:\n%s", tt.name, tt.want, got)
		}
	}
}
