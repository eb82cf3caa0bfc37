package plant_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A bug is a set of patches, and the checks that must each find it.
type bug struct {
	name    string
	checks  []check
	patches []patch
}

// A patch replaces the only occurrence of old in a file below membership/internal. In
// new, $0 stands for old.
type patch struct{ file, old, new string }

// A check is a test that is built only with the tag "planted", and passes if it finds a bug. Those of
// [storeTest] are ordinary tests instead.
type check struct {
	name  string // in the counts of RELIABILITY.md
	dir   string // below membership/internal
	test  string
	flags []string
}

var (
	model     = check{"model-checker", "modelcheck", "TestPlantedBugIsFound", nil}
	detector  = check{"detector-tests", "liveness", "TestPlantedBugIsFound", nil}
	simulator = check{"simulator", "sim", "TestPlantedBugIsFound", nil}
	shrinker  = check{"shrinker", "sim", "TestPlantedBugIsShrunk", nil}
)

// simulatorFrom starts the search at a seed that is known to find a rare bug. The search
// continues from there if that seed no longer does.
func simulatorFrom(seed int) check {
	c := simulator
	c.flags = []string{"-seed", strconv.Itoa(seed)}
	return c
}

func scenario(name string) check {
	return check{"deployment-scenarios", "sim", "TestPlantedBugBreaksScenario/" + strings.ReplaceAll(name, " ", "_"), nil}
}

func stress(name string) check {
	return check{"stress-runs", "sim", "TestPlantedBugBreaksStress/" + name, nil}
}

const storeTests = "store-tests"

// storeTest returns a test of package replicated, which fails if it finds a bug.
func storeTest(name string, flags ...string) []check {
	return []check{{storeTests, "../replicated", name, flags}}
}

func TestPatchesApply(t *testing.T) {
	for _, b := range bugs {
		if len(b.checks) == 0 || len(b.patches) == 0 {
			t.Errorf("%q needs at least one check and one patch", b.name)
		}
		if _, err := b.apply(); err != nil {
			t.Error(err)
		}
	}
}

// apply returns the patched text of each file, by its path. It writes nothing.
func (b bug) apply() (map[string]string, error) {
	files := make(map[string]string)
	for _, p := range b.patches {
		path := filepath.Join("..", p.file)
		text, ok := files[path]
		if !ok {
			data, err := os.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("%q: %w", b.name, err)
			}
			text = strings.ReplaceAll(string(data), "\r\n", "\n")
		}
		if n := strings.Count(text, p.old); n != 1 {
			return nil, fmt.Errorf("%q: got %d matches in %s, want 1: %s", b.name, n, p.file, p.old)
		}
		files[path] = strings.Replace(text, p.old, strings.ReplaceAll(p.new, "$0", p.old), 1)
	}
	return files, nil
}
