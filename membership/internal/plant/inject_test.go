//go:build inject

package plant_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

func TestBugsAreFound(t *testing.T) {
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			overlay := b.writeOverlay(t)
			for _, c := range b.checks {
				out, err := c.run(overlay)
				if err != nil {
					t.Errorf("%q is not found by the %s: %v\n%s", b.name, c.name, err, out)
					continue
				}
				t.Logf("%s:\n%s", c.name, out)
				t.Attr("found-by-the-"+c.name, "1")
			}
		})
	}
}

// writeOverlay writes the patched files, and returns the argument for -overlay.
func (b bug) writeOverlay(t *testing.T) string {
	files, err := b.apply()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o666); err != nil {
			t.Fatal(err)
		}
		return path
	}
	replace := make(map[string]string)
	for path, text := range files {
		replace[path] = write(fmt.Sprint(len(replace), ".go"), []byte(text))
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	return write("overlay.json", data)
}

var failingSeed = regexp.MustCompile(`found by seed (\d+)`)

// run builds only the check's package, with the overlay. It returns an error unless the
// check ran and found the bug.
func (c check) run(overlay string) (output string, err error) {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(c.test), "/", "$/^") + "$"
	args := []string{"test", "-overlay", overlay, "-tags=planted", "-vet=off", "-count=1", "-v", "-run", pattern, "../" + c.dir}
	out, err := exec.Command("go", append(args, c.flags...)...).CombinedOutput()
	output = string(out)
	if c.name == storeTests {
		if !strings.Contains(output, "--- FAIL: "+c.test+" ") {
			return output, fmt.Errorf("%s did not fail", c.test)
		}
		return output, nil
	}
	if err != nil {
		return output, err
	}
	if !strings.Contains(output, "--- PASS: "+c.test+" ") {
		return output, fmt.Errorf("%s did not run", c.test)
	}
	if c.name != simulator.name {
		return output, nil
	}
	// The ordinary tests cover few seeds, so repeat this one in the unpatched simulator.
	m := failingSeed.FindStringSubmatch(output)
	if m == nil {
		return output, fmt.Errorf("%s reported no seed", c.test)
	}
	seed, err := strconv.ParseUint(m[1], 10, 64)
	if err != nil {
		return output, err
	}
	if _, failure := sim.Play(sim.Draw(seed), nil); failure != nil {
		return output, fmt.Errorf("the seed also fails without the bug: %v", failure)
	}
	return output, nil
}
