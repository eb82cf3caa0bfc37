package entity_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A second process takes the ID of a host that is cut off, and hosts its keys until it returns.
func TestProcessThatLosesItsIDHostsNothing(t *testing.T) {
	visit := entity.Method[struct{}, string]{Kind: "place", Name: "visit"} // replies with the host's address
	for _, mode := range []mode{memoryMode, storeMode} {
		t.Run(string(mode), func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				cluster := clustertest.Config{Node: func(c *membership.Config) {
					c.Dir = ""
					if c.ID == "twin" {
						c.ID, c.Join = "n2", []string{"n1:7022"}
					}
				}}.New(t, 3)
				kind := entity.Kind[int]{Name: visit.Kind}
				if mode == storeMode {
					kind.Store = storetest.NewMemory()
				}
				host := func(c *membership.Cluster) *entity.Host {
					kind.Handlers = []entity.Handler[int]{
						entity.Handle(visit, func(_ context.Context, tx *entity.Tx[int], _ struct{}) (string, error) {
							*tx.State++
							return c.Addr(), nil
						}),
					}
					h, err := entity.Start(t.Context(), c, kind)
					if err != nil {
						t.Fatal(err)
					}
					return h
				}
				visitAll := func(from *membership.Cluster) map[string]int {
					hosts := make(map[string]int)
					for i := range 30 {
						addr, err := visit.Call(t.Context(), from, fmt.Sprint("k", i), struct{}{})
						if err != nil {
							t.Fatalf("call from %s: %v", from.Addr(), err)
						}
						hosts[addr]++
					}
					return hosts
				}
				for _, c := range cluster.Nodes() {
					host(c)
				}

				cluster.Partition("n2")
				cluster.WaitAgree()
				twin := cluster.Add("twin")
				twinHost := host(twin)
				elapse(time.Minute)
				if hosts := visitAll(twin); hosts[twin.Addr()] == 0 {
					t.Fatalf("the twin hosts no key: %v", hosts)
				}
				cluster.Heal()
				elapse(time.Minute)

				if _, err := visit.Call(t.Context(), twin, "k0", struct{}{}); !errors.Is(err, membership.ErrDuplicateID) {
					t.Errorf("a call from the twin returns %v, want ErrDuplicateID", err)
				}
				if active := twinHost.Stats().Active; active > 0 {
					t.Errorf("the twin has %d active entities", active)
				}
				for _, id := range []string{"n1", "n2", "n3"} {
					if hosts := visitAll(cluster.Node(id)); hosts[twin.Addr()] > 0 || hosts["n2:7022"] == 0 {
						t.Errorf("the calls from %s reach %v, want the original and not the twin", id, hosts)
					}
				}
			})
		})
	}
}
