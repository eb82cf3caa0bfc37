package observe_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/observe"
)

func TestCollectorAndProbeOnAClient(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.New(t, 2)
		web := c.AddClient("web")
		admin, err := clusterhttp.New(web, clusterhttp.Config{Token: "the-token-of-this-test"})
		if err != nil {
			t.Fatal(err)
		}
		collector := observe.NewCollectorWithProbe(web, admin.Ready)
		c.WaitAgree()
		scrape(t, collector).check(t, samples{"ready{}": 1, "members{status=alive}": 2})
		c.Partition("web")
		<-time.After(15 * time.Second)
		scrape(t, collector).check(t, samples{"ready{}": 0})
		c.Heal()
		c.WaitAgree()
		scrape(t, collector).check(t, samples{"ready{}": 1})
	})
}
