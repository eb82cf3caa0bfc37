package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
)

// zonedNodes returns a topology with zones of the given sizes.
func zonedNodes(sizes ...int) string {
	var b strings.Builder
	for zone, size := range sizes {
		for i := range size {
			fmt.Fprintf(&b, "n%d-%d 1 zone%[1]d\n", zone, i)
		}
	}
	return b.String()
}

const runReplicas = "run --algo ring --probes 1 --only replicas --keys seq:n=3000 --topology nodes" + quick

func TestRunBlamesOnlyUnequalZones(t *testing.T) {
	workFolder(t)
	for _, tt := range []struct {
		zones  []int
		flags  string
		blamed bool
	}{
		{[]int{3, 3, 1}, "", true},
		{[]int{3, 3, 3, 1}, "", true},
		{[]int{3, 3, 1}, " --rf 1 --points 2", false},
		{[]int{3, 3, 1}, " --rf 8", false},
		{[]int{2, 2, 2, 2}, " --points 2", false},
	} {
		writeFiles(t, map[string]string{"nodes": zonedNodes(tt.zones...)})
		stdout, _ := expect(t, 0, runReplicas+tt.flags)
		if !strings.Contains(stdout, "replica load") || strings.Contains(stdout, "unequal zones") != tt.blamed {
			t.Errorf("zones of %v%s: want them blamed: %v, got\n%s", tt.zones, tt.flags, tt.blamed, stdout)
		}
	}
}

func TestRunWarnsOfMoreReplicasThanNodes(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"nodes": zonedNodes(1, 1)})
	for flags, warns := range map[string]bool{"": false, " --rf 2": false, " --rf 3": true, " --rf 3 --only balance": false} {
		if _, stderr := expect(t, 0, runReplicas+flags); strings.Contains(stderr, "exceeds a cluster size of 2") != warns {
			t.Errorf("flags %q: want a warning: %v, got %q", flags, warns, stderr)
		}
	}
}

func TestPeakReplicaLoadIsReportedLimitedAndCompared(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"nodes":  zonedNodes(3, 3, 1), // the lone node holds every key: 7/3 of its share
		"kept":   `{"limits": [{"metric": "peak-replica", "max": 2.34}, {"metric": "replica-*", "max": 0}]}`,
		"broken": `{"limits": [{"metric": "peak-replica", "max": 2.33}]}`,
	})
	expect(t, 0, runReplicas+" --budget kept -o three.json")
	expect(t, 8, runReplicas+" --budget broken")
	for _, format := range []string{"table", "json", "csv", "md", "html"} {
		if stdout, _ := expect(t, 0, "report three.json --output "+format); !strings.Contains(stdout, "2.33") {
			t.Errorf("%s lacks the peak replica load:\n%s", format, stdout)
		}
	}

	if stdout, _ := expect(t, 0, "report three.json"); !strings.Contains(stdout, "3 nodes in zone0, 3 in zone1, 1 in zone2") {
		t.Errorf("the stored result lacks its zones:\n%s", stdout)
	}

	expect(t, 0, runReplicas+" --rf 2 -o two.json")
	if stdout, _ := expect(t, 0, "compare two.json three.json"); !strings.Contains(stdout, "another replication factor") {
		t.Errorf("compare judges the loads of different replication factors:\n%s", stdout)
	}
}

func TestWarningsAboutReplicas(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"status": "NODE  STATE  WEIGHT  OWNS\na  alive  3  50%\nb  alive  3  50%\n",
		"listed": "NODE  STATE  WEIGHT  ZONE\na  alive  3  -\nb  alive  3  -\n",
		"nginx":  "upstream u {\n  server a:80;\n  server b:80;\n}\n",
		"other":  "x\ny\n",
		"six":    zonedNodes(6), "five": zonedNodes(5), "four": zonedNodes(4),
		"uneven": zonedNodes(3, 2, 2), "even": zonedNodes(2, 2, 2),
	})
	const zones, survivor, rules = "this format has no zones", "readers find no copy", "add --balanced"
	const run = "run --algo ring --probes 1 --keys seq:n=99 --rf 2" + quick
	for command, want := range map[string]string{
		"plan --from status --to listed --rf 2":                        zones,
		"plan --from listed --to status --rf 2 --json":                 zones,
		"plan --from nginx --to nginx --rf 2":                          zones,
		"plan --from status --to status --rf 2 --partitions 8":         zones,
		"plan --from status --to status --rf 2 --partitions 8 --steps": zones,
		"plan --from status --to status --rf 1":                        "",
		"plan --from status --to status":                               "",
		"plan --from listed --to listed --rf 2":                        "",
		run + " --topology status --only replicas":                     zones,
		run + " --topology status --only balance":                      "",

		"plan --from six --to five --rf 2":                   "",
		"plan --from six --to five --rf 1":                   survivor,
		"plan --from six --to five --rf 2 --probes 2 --json": survivor,
		"plan --from six --to four --rf 2":                   survivor,
		"plan --from six --to four --rf 3":                   "",
		"plan --from six --to other --rf 2 --partitions 8":   survivor,

		"plan --from uneven --to even --rf 5":            rules,
		"plan --from even --to uneven --rf 5":            rules,
		"plan --from even --to uneven --rf 5 --balanced": "",
		"plan --from even --to uneven --rf 4":            "",
		"plan --from even --to even --rf 5":              "",
	} {
		_, stderr := expect(t, 0, command)
		for _, warning := range []string{zones, survivor, rules} {
			if got := strings.Contains(stderr, warning); got != (warning == want) {
				t.Errorf("%s: warns %q: %v, want the opposite:\n%s", command, warning, got, stderr)
			}
		}
	}
}

func TestRemedyForLostReplicasFitsTheCause(t *testing.T) {
	workFolder(t)
	const nodes = `{"nodes": ["a", "b", "c", "d", "e"], "options": `
	writeFiles(t, map[string]string{
		"six": zonedNodes(6), "four": zonedNodes(4),
		"coarse": nodes + `{"points": 20}}`, "fine": nodes + `{"points": 100}}`,
	})
	for sides, want := range map[string]string{
		"--from six --to four":            "one node at a time",
		"--from six --to four --probes 2": "needs one probe",
		"--from coarse --to fine":         "another number of points",
	} {
		if _, stderr := expect(t, 0, "plan --rf 2 "+sides); !strings.Contains(stderr, want) {
			t.Errorf("%s: the warning lacks %q:\n%s", sides, want, stderr)
		}
	}
}

// A plan with replicas should take at most five times as long as one without, and ten times
// the nodes at most 15 times as long.
func BenchmarkPlanNewZone(b *testing.B) {
	b.Chdir(b.TempDir())
	for _, nodes := range []int{1000, 10_000} {
		n := nodes / 4
		for name, text := range map[string]string{"old": zonedNodes(n, n, n), "new": zonedNodes(n, n, n, n)} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				b.Fatal(err)
			}
		}
		for _, flags := range []string{"", "--rf 3"} {
			b.Run(fmt.Sprintf("nodes=%d/replicas=%v", nodes, flags != ""), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if code := run(strings.Fields("plan --from old --to new "+flags), nil, io.Discard, io.Discard); code != 0 {
						b.Fatalf("exit code %d", code)
					}
				}
			})
		}
	}
}

func TestPlanKeepsTheZonesThatItsTargetCannotList(t *testing.T) {
	workFolder(t)
	const status = "NODE  STATE  WEIGHT  OWNS\na  alive  3  25%\nb  alive  3  25%\nc  alive  3  25%\n"
	const members = "NODE  STATE  WEIGHT  ZONE\na  alive  3  east\nb  alive  3  east\nc  alive  3  west\n"
	writeFiles(t, map[string]string{
		"before": members + "d  alive  3  west\n", "members": members, "status": status, "grown": status + "e  alive  3  25%\n",
	})

	want, _ := expect(t, 0, "plan --from before --to members --rf 2")
	got, _ := expect(t, 0, "plan --from before --to status --rf 2")
	figures := func(plan string) string { return plan[strings.Index(plan, "\n\n"):] }
	if figures(got) != figures(want) {
		t.Errorf("got\n%s\nwant the figures of\n%s", got, want)
	}
	if _, stderr := expect(t, 0, "plan --from before --to grown --rf 2"); !strings.Contains(stderr, "1 new node") {
		t.Errorf("no warning names the node without a zone:\n%s", stderr)
	}
}

func TestPlanWarnsWhereItsFiguresMayMislead(t *testing.T) {
	t.Chdir(t.TempDir())
	upstream := func(servers string) string {
		return "upstream u {\n hash $uri consistent;\n server 10.0.0.1:80;\n" + servers + "\n}\n"
	}
	const nginx = " --from-scheme nginx --to-scheme nginx --keys seq:n=9"
	for _, tt := range []struct{ text, flags, want string }{
		{"a 1 east\nb 1 East\nc 1 west\n", " --rf 2", `warning: zones that differ only in case`},
		{"a 1 east-1\nb 1 east-2\nc 1 west\n", " --rf 2", ""},
		{upstream("server 10.0.0.2:80 down;"), nginx, "warning: nginx keeps the points"},
		{upstream("server cache.example:80 resolve;"), nginx, "warning: server cache.example:80"},
		{upstream("server cache.example:80;"), nginx, "resolves to one address"},
		{upstream("server [::1]:80; server 10.0.0.3; server unix:/run/a;"), nginx, ""},
	} {
		writeFiles(t, map[string]string{"nodes": tt.text})
		_, stderr := expect(t, 0, "plan --from nodes --to nodes"+tt.flags)
		if !strings.Contains(stderr, tt.want) || tt.want == "" && (strings.Contains(stderr, "warning") || strings.Contains(stderr, "resolves")) {
			t.Errorf("%q: got %q, want %q", tt.text, stderr, tt.want)
		}
	}
}
