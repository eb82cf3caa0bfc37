package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/golden"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// The result and golden files in testdata/format1 were written by commit e74b9cd,
// which also accepts the config file. The exception is partition.json, which has the
// fields that commit 2090a02 adds. Never regenerate them: a new format gets a new
// directory.
func format1Folder(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format1")); err != nil {
		t.Fatal(err)
	}
	workFolder(t)
	t.Chdir(dir)
}

func TestFormat1ResultsOpen(t *testing.T) {
	format1Folder(t)
	for _, name := range []string{"run.json", "clock.json", "partition.json"} {
		f, err := result.Load(name)
		if err != nil {
			t.Fatal(err)
		}
		checkNothingLost(t, name, f)
		expect(t, 0, "report "+name)
	}
}

// Commit bdd20c2 has written testdata/results/1.2.json, which has a topology, and commit 75f21ff 1.3.json, which
// adds the zones of each cluster and the rule of each row. Never regenerate them.
func TestLaterResultsOpen(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/results")); err != nil {
		t.Fatal(err)
	}
	workFolder(t)
	t.Chdir(dir)
	for _, name := range []string{"1.2.json", "1.3.json"} {
		f, err := result.Load(name)
		if err != nil {
			t.Fatal(err)
		}
		checkNothingLost(t, name, f)
		expect(t, 0, "report "+name)
	}
}

func TestFormat1GoldenFileVerifies(t *testing.T) {
	format1Folder(t)
	data, err := os.ReadFile("golden.json")
	if err != nil {
		t.Fatal(err)
	}
	f, err := golden.Read(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	checkNothingLost(t, "golden.json", f)
	expect(t, 0, "verify golden.json")
}

func TestFormat1ConfigApplies(t *testing.T) {
	format1Folder(t)
	stdout, _ := expect(t, 0, "run --config config.json")
	f, err := result.Read(strings.NewReader(stdout))
	if err != nil {
		t.Fatal(err)
	}
	if s := f.Settings; f.Machine.Seed != 1000000 || f.Keys.Source != "seq:n=100" || s.Weights != "1,2" || s.Replicas != 2 || s.Zones != 2 {
		t.Errorf("seed %d, keys %s, settings %+v; want those of config.json", f.Machine.Seed, f.Keys.Source, s)
	}
	var got []string
	for _, r := range f.Rows {
		if r.Timed() || strings.Contains(r.Metric, "memory") {
			t.Errorf("row %s is not a balance metric", r.Name())
		}
		got = append(got, fmt.Sprint(r.Algo, " ", r.Nodes, r.Points, r.Probes))
	}
	slices.Sort(got)
	if got, want := slices.Compact(got), []string{"ring 3 40 2", "ring 5 40 2"}; !slices.Equal(got, want) {
		t.Errorf("measured %q, want %q", got, want)
	}
}

// checkNothingLost checks that v, encoded as JSON, has every value of the file
// that it was read from. It may have additional fields.
func checkNothingLost(t *testing.T, file string, v any) {
	t.Helper()
	stored, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	read, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	got := flattenJSON(t, read)
	for path, want := range flattenJSON(t, stored) {
		if got[path] != want {
			t.Errorf("%s: %s is %v, want %v", file, path, got[path], want)
		}
	}
}

// flattenJSON returns the scalars of a JSON document by path.
func flattenJSON(t *testing.T, data []byte) map[string]any {
	t.Helper()
	var root any
	if err := json.Unmarshal(data, &root); err != nil {
		t.Fatal(err)
	}
	scalars := make(map[string]any)
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, field := range v {
				walk(path+"."+key, field)
			}
		case []any:
			for i, element := range v {
				walk(fmt.Sprintf("%s[%d]", path, i), element)
			}
		default:
			scalars[path] = v
		}
	}
	walk("", root)
	return scalars
}
