package transporttest_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// aloneEnv is set in a process that runs one test of the suites, which may fail.
const aloneEnv = "TRANSPORTTEST_ALONE"

// alone runs the calling test again in a process of its own, but of its subtests only
// one, and returns what that prints and whether it fails.
func alone(t *testing.T, subtest string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$/^"+subtest+"$", "-test.timeout=1m")
	cmd.Env = append(os.Environ(), aloneEnv+"=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// A test of the suite that ends early ends its calls too, which would go on for ever.
func TestRotationEndsItsCallsWhenItFails(t *testing.T) {
	if os.Getenv(aloneEnv) != "" {
		transporttest.Conformance(t, transporttest.Harness{Bubble: true, Fabric: func() transporttest.Fabric {
			n := transporttest.New(1)
			n.Refuse(transporttest.Any)
			return transporttest.Memory(n)
		}})
		return
	}
	out, err := alone(t, "a_cookie_is_rotated_under_load")
	if err == nil || !strings.Contains(out, "waiting until all are connected") || strings.Contains(out, "panic:") {
		t.Errorf("on a network that refuses all the test ends with %v, and says\n%s", err, out)
	}
}

// Not every seed has every fault: that is asked of many together. Seed 584 loses nothing.
func TestASeedCanRunAlone(t *testing.T) {
	if os.Getenv(aloneEnv) != "" {
		transporttest.Seeds(t, 584, 20)
		return
	}
	if out, err := alone(t, "seed=584"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
