package main

import (
	"strings"
	"testing"
)

func TestSelectorsApplyToEveryTopology(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"shards.csv": "box,p,cpus\nh,1,2\nh,2,4\n",
		"plain":      "h:1 2\nh:2 4\n",
		"wide.json":  `[{` + repeated(`"%d":"`+strings.Repeat("v", 50)+`",`, 50) + `"last":"a"}]`,
	})
	const fields = " --id-field box,p --weight-field cpus"
	for _, line := range []string{
		"plan --from shards.csv --to shards.csv",
		"plan --from plain --to shards.csv",
		"plan --from shards.csv --to plain --to-scheme nginx --keys seq:n=9",
		"replay --topology shards.csv --trace seq:n=9",
		"verify --write golden.json --topology shards.csv --keys seq:n=9",
		"run --topology shards.csv --algo ring --only balance --keys seq:n=9",
	} {
		const want = `IDs from "box" and "p", weights from "cpus"; first node "h:1" of weight 2`
		if _, stderr := expect(t, 0, line+fields); !strings.Contains(stderr, want) {
			t.Errorf("%s: got %s, want %s", line, stderr, want)
		}
	}
	for line, want := range map[string]string{
		"plan --from plain --to plain" + fields:                           "no record has the selected fields",
		"plan --from plain --to old.txt" + fields:                         "no record has the selected fields",
		"plan --from plain --to old.txt --to-scheme nginx" + fields:       "no record has the selected fields",
		"replay --topology plain --trace seq:n=9" + fields:                "no record has the selected fields",
		"plan --from plain --to plain --id-field 0":                       "start at 1",
		"plan --from plain --to plain --id-field a,b,c":                   "HOST,PORT",
		"plan --from plain --to plain --id-field 1 --weight-field weight": "all by number",
		"tune --nodes 3 --peak 2 --id-field 1":                            "requires --topology",
		"plan --from wide.json --to plain":                                ".[].25 ", // a long preview is not shortened
	} {
		if _, stderr := expect(t, 2, line); !strings.Contains(stderr, want) {
			t.Errorf("%s: got %s, want %s", line, stderr, want)
		}
	}
}

func TestKeysAndNodesShareTheirPaths(t *testing.T) {
	workFolder(t)
	const record = `{"url.path":"/a","url":{"scheme":"https"},"args":["get","k1"],"n":1.50}` + "\n"
	writeFiles(t, map[string]string{"f": record, "compose": "proxy  | " + record})
	for path, want := range map[string]string{".url.path": "/a", `.["url.path"]`: "/a", ".args[1]": "k1", ".n": "1.50"} {
		for _, file := range []string{"f", "compose"} {
			if got, _ := expect(t, 0, "gen --keys file:"+file+" --format json:"+path); got != want+"\n" {
				t.Errorf("%s in %s: got the keys %q, want %s", path, file, got, want)
			}
		}
		if _, got := expect(t, 0, "plan --from f --to f --id-field "+path); !strings.Contains(got, `first node "`+want+`"`) {
			t.Errorf("%s: got %s, want the node %s", path, got, want)
		}
	}
	expect(t, 2, "gen --keys file:f --format json:.args[]")
}

// On its own, the first file has the weights 1 and 2.
func TestBothSidesOfAPlanAreScaledAlike(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"old": "id,weight\na,2000000\nb,4000000\n",
		"new": `[{"id":"a","weight":2e6},{"id":"b","weight":4e6},{"id":"c","weight":3e6}]`,
	})
	_, stderr := expect(t, 0, "plan --from old --to new")
	if strings.Count(stderr, `"a" of weight 2;`) != 2 || strings.Count(stderr, "divided all weights") != 2 {
		t.Errorf("got %s, want weight 2 and one note for each side", stderr)
	}
}

func TestFilesWithoutRowsGetNoColumns(t *testing.T) {
	workFolder(t)
	for _, text := range []string{"nodes:\n  - name: a\n    weight: 1\n    port: 80\n", "a b c d e\n"} {
		writeFiles(t, map[string]string{"f": text})
		if _, got := expect(t, 2, "plan --from f --to f"); !strings.Contains(got, "convert the file") || strings.Contains(got, "columns") {
			t.Errorf("%q: got %s, want only the form that is needed", text, got)
		}
	}
}
