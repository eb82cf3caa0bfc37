package transporttest_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// aloneEnv is set in the child process that runs a single subtest, which may be expected to fail.
const aloneEnv = "TRANSPORTTEST_ALONE"

// alone reruns one subtest of the calling test in a child process, and returns its output and exit error.
func alone(t *testing.T, subtest string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$/^"+subtest+"$", "-test.timeout=1m")
	cmd.Env = append(os.Environ(), aloneEnv+"=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// If the suite's rotation test fails early, it must stop its background calls, which would otherwise run forever.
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

// The check that every fault occurred applies only to many seeds together. Seed 584 loses nothing, and must pass alone.
func TestASeedCanRunAlone(t *testing.T) {
	if os.Getenv(aloneEnv) != "" {
		transporttest.Seeds(t, 584, 20)
		return
	}
	if out, err := alone(t, "seed=584"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
