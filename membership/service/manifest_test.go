package service_test

import (
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/service"
)

// Three machines are lost 90 s apart, so the dead pods are half of the ring before the first is due.
func TestDeploymentEvictsPodsThatWereLostInTurn(t *testing.T) {
	manifest, err := os.ReadFile("../../deploy/service/deployment.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(CLUSTERLUCK_(?:EVICT|READMIT|FORGET)\w*), value: "?(\w+)`).FindAllSubmatch(manifest, -1) {
		t.Setenv(string(m[1]), string(m[2]))
	}
	t.Setenv("CLUSTERLUCK_INSECURE", "true")
	lose := func() (down, warnings int) {
		shipped, err := service.FromEnv()
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		testenv.Bubble(t, func(t *testing.T) {
			pods := clustertest.Config{Node: func(c *membership.Config) {
				c.Dir, c.Eviction, c.ForgetAfter, c.Logger = "", shipped.Node.Eviction, shipped.Node.ForgetAfter, logger
			}}.New(t, 3)
			seed := "n3"
			for _, id := range []string{"n1", "n2", "n3"} {
				pods.Kill(id)
				if err := pods.Add("new-"+id).Meet(t.Context(), seed+":7022"); err != nil {
					t.Fatal(err)
				}
				seed = "new-" + id
				<-time.After(90 * time.Second)
			}
			<-time.After(5 * time.Minute)
			down = pods.Node(seed).State().Down
		})
		return down, strings.Count(log.String(), "eviction is blocked")
	}
	if down, warnings := lose(); down != 0 || warnings != 0 {
		t.Errorf("%d dead pods remain, with %d warnings", down, warnings)
	}
	t.Setenv("CLUSTERLUCK_EVICT_QUORUM", "")
	if down, warnings := lose(); down != 3 || warnings != 3 {
		t.Errorf("without a quorum, %d dead pods remain, with %d warnings; want 3, and a warning from each live pod", down, warnings)
	}
}
