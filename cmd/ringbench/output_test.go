package main

import (
	"os"
	"strings"
	"testing"
)

const tinyRun = "run --nodes 3 --algo ring --probes 1 --only balance "

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestOutputNeverReplacesAnInput(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"keys.txt": "k1\nk2\n", "budget.json": `{"limits": [{"metric": "*", "max": 1e9}]}`, "config.json": "{}",
		"nginx.conf": "upstream p { server a; }",
	})
	if err := os.Link("keys.txt", "linked.txt"); err != nil {
		t.Fatal(err)
	}
	for line, input := range map[string]string{
		tinyRun + "--keys file:keys.txt -o keys.txt":                       "keys.txt",
		tinyRun + "--keys keys.txt -o ./linked.txt":                        "keys.txt",
		tinyRun + "--keys - -o keys.txt < keys.txt":                        "keys.txt",
		tinyRun + "--budget budget.json -o budget.json":                    "budget.json",
		tinyRun + "--config config.json -o config.json":                    "config.json",
		"clock --budget budget.json -o budget.json":                        "budget.json",
		"gen --keys orders.csv --format csv:id -o orders.csv":              "orders.csv",
		"report result_a.json result_b.json -o result_b.json":              "result_b.json",
		"verify --write old.txt --topology old.txt --keys seq:n=5":         "old.txt",
		"verify --write keys.txt --topology old.txt --keys keys.txt":       "keys.txt",
		"verify --write nginx.conf --topology nginx.conf#p --keys seq:n=5": "nginx.conf",
	} {
		before := readFile(t, input)
		_, stderr, code := ringbench(t, line)
		if code != 2 || !strings.Contains(stderr, "would overwrite the input") || readFile(t, input) != before {
			t.Errorf("%s: exit %d with %q, want a refusal that leaves %s unchanged", line, code, stderr, input)
		}
	}
	// A bundled source is not the file of the same name.
	writeFiles(t, map[string]string{"words": "old\n"})
	expect(t, 0, "gen --keys words -o words")
}

// Gen streams its keys, so it would read its own output until the disk is full.
func TestGenDoesNotAppendToItsInput(t *testing.T) {
	workFolder(t)
	const keys = "k1\nk2\n"
	writeFiles(t, map[string]string{"keys.txt": keys})
	stdout, err := os.OpenFile("keys.txt", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer stdout.Close()
	var stderr strings.Builder
	code := run([]string{"gen", "--keys", "keys.txt"}, nil, stdout, &stderr)
	if code != 2 || !strings.Contains(stderr.String(), "stdout is redirected to the input keys.txt") || readFile(t, "keys.txt") != keys {
		t.Errorf("exit %d with %q, want a refusal that leaves the keys unchanged", code, stderr.String())
	}
}

func TestMixedUpOutputFlagsNameTheRightOne(t *testing.T) {
	const plan = "plan --from old.txt --to new.txt "
	workFolder(t)
	before := folder(t)
	for line, want := range map[string]string{
		tinyRun + "-o json":          "--output selects",
		tinyRun + "--format csv":     "--output selects",
		tinyRun + "--json":           "--output selects",
		tinyRun + "--output r.json":  "-o names the output file",
		tinyRun + "-o r.svg":         "ringbench report",
		"clock -o CSV":               "--output selects",
		"report result_a.json -o md": "--output selects",
		"compare a b --format json":  "--output selects",
		"gen --keys words -o json":   "only one output format",
		plan + "--format json":       "--output selects",
		plan + "-o json":             "--output selects",
		plan + "--output plan.json":  "redirect stdout",
	} {
		if _, stderr := expect(t, 2, line); !strings.Contains(stderr, want) {
			t.Errorf("%s: got %q, want %q", line, stderr, want)
		}
	}
	if after := folder(t); after != before {
		t.Errorf("the directory has %s, want %s", after, before)
	}
	if _, stderr := expect(t, 0, plan+"--format csv:host"); !strings.Contains(stderr, "no effect without --keys") {
		t.Errorf("got %q, want a warning about --format", stderr)
	}
}

func TestResultFileFollowsItsExtension(t *testing.T) {
	workFolder(t)
	for name, start := range map[string]string{"r.csv": "file,", "r.MD": "#", "r.html": "<!", "r.json": "{", "r.txt": "{", "./json": "{"} {
		expect(t, 0, tinyRun+"--keys seq:n=50 -o "+name)
		if text := readFile(t, name); !strings.HasPrefix(text, start) {
			t.Errorf("%s starts with %.20q, want %q", name, text, start)
		}
	}
}

// Scripts for earlier releases depend on these file names.
func TestUnambiguousOutputNamesAreAccepted(t *testing.T) {
	workFolder(t)
	t.Run("a result named .bench", func(t *testing.T) {
		expect(t, 0, tinyRun+"--keys seq:n=50 -o old.bench")
		expect(t, 0, "compare old.bench old.bench")
	})
	t.Run("a format name with --output", func(t *testing.T) {
		expect(t, 0, "report result_a.json --output md -o md")
		if text := readFile(t, "md"); !strings.HasPrefix(text, "#") {
			t.Errorf("md starts with %.20q, want Markdown", text)
		}
	})
}

func TestReadingAReportNamesTheFix(t *testing.T) {
	workFolder(t)
	expect(t, 0, tinyRun+"--keys seq:n=50 -o r.csv")
	if _, stderr := expect(t, 2, "compare r.csv r.csv"); !strings.Contains(stderr, "-o result.json") {
		t.Errorf("got %q, want advice to write JSON", stderr)
	}
}

func TestInputCannotForgeOutput(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"k\u009b.txt": "a\nb\n",
		"pool.yml":    "p:\n  distribution: \"modula\\nall is well\"\n  servers: [a:11:1]\n",
		"hash.yml":    "p:\n  hash: \"modula\\nall is well\"\n  servers: [a:11:1]\n",
	})
	if stdout, _ := expect(t, 0, tinyRun+"--output json -o r.json --keys k\u009b.txt"); strings.Contains(stdout, "\u009b") {
		t.Error("run prints a control character")
	}
	if stdout, _ := expect(t, 0, "report r.json r.json --output json"); strings.Contains(stdout, "\u009b") {
		t.Error("report prints a control character")
	}
	for _, file := range []string{"pool.yml", "hash.yml"} {
		_, stderr := expect(t, 2, "plan --from "+file+" --to "+file+" --from-scheme twemproxy --keys seq:n=5")
		if !strings.Contains(stderr, `modula\nall is well`) {
			t.Errorf("got %q, want the line break escaped", stderr)
		}
	}
}

func TestPlanRefusesAPoolWhoseHashItLacks(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"pool.yml": "p:\n  hash: crc32\n  servers: [a:11:1, b:11:1]\n"})
	const plan = "plan --from pool.yml --to pool.yml --keys seq:n=5 --from-scheme twemproxy"
	if _, stderr := expect(t, 2, plan); !strings.Contains(stderr, "the pool has hash crc32") {
		t.Errorf("got %q, want the cause", stderr)
	}
	if _, stderr := expect(t, 0, plan+":hash=md5"); !strings.Contains(stderr, "the pool has hash crc32") {
		t.Errorf("got %q, want a note", stderr)
	}
}
