package main

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// wantOutput has no miss after the first pass, except for the keys of the crashed node.
const wantOutput = `empty:        0 hits, 600 loaded
full:       600 hits,   0 loaded
n4 joined:  600 hits,   0 loaded
n3 left:    600 hits,   0 loaded
n2 crashed: 413 hits, 187 loaded
once more:  600 hits,   0 loaded
`

func TestOnlyCrashedNodesKeysAreReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1)
		nodes := []*membership.Cluster{c.Node("n1"), c.Add("n2"), c.Add("n3"), c.Add("n4")}
		var out strings.Builder
		err := show(t.Context(), &out, nodes, func() {
			owned := 0
			for i := range keys {
				if nodes[0].Owner("user:"+strconv.Itoa(i)) == "n2" {
					owned++
				}
			}
			if owned != 187 {
				t.Errorf("the node that crashes owns %d keys, want the 187 that are loaded again", owned)
			}
			c.Kill("n2")
		})
		if err != nil {
			t.Fatal(err)
		}
		if out.String() != wantOutput {
			t.Errorf("printed\n%s\nwant\n%s", out.String(), wantOutput)
		}
	})
}

// Each key has one writer, so a lost or repeated put shows as a wrong version. Every host
// is replaced twice while the writers run on a member that hosts nothing.
func TestAcknowledgedUpdatesSurviveJoinsAndLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := clustertest.Config{EncodeLocal: true}.New(t, 1)
		seed := c.Node("n1")
		var nodes []*membership.Cluster
		var hosts []*entity.Host
		add := func() {
			node := c.Add(fmt.Sprint("host", len(nodes)))
			host, err := join(ctx, node, seed)
			if err != nil {
				t.Fatal(err)
			}
			nodes, hosts = append(nodes, node), append(hosts, host)
		}
		add()
		add()

		var stop atomic.Bool
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop.Store(true)
		for i := range 32 {
			writers.Go(func() { write(t, seed, "user:"+strconv.Itoa(i), &stop) })
		}
		for i := range 4 {
			time.Sleep(50 * time.Millisecond)
			add()
			time.Sleep(50 * time.Millisecond)
			if err := leave(ctx, nodes[i], hosts[i]); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// write puts values until stop is set, and then reads back the last one.
func write(t *testing.T, c *membership.Cluster, key string, stop *atomic.Bool) {
	var want entry
	for tick := time.Tick(10 * time.Millisecond); !stop.Load(); <-tick {
		want = entry{Value: fmt.Sprint(key, "=", want.Version), Version: want.Version + 1}
		if got, err := put.Call(t.Context(), c, key, want.Value); got != want.Version || err != nil {
			t.Errorf("put(%s) = %d, %v, want version %d", key, got, err, want.Version)
			return
		}
	}
	if got, err := get(t.Context(), c, key); got != (answer{want, true}) || err != nil {
		t.Errorf("get(%s) = %v, %v, want a hit with %v", key, got, err, want)
	}
}

// The program runs as a user would start it, on loopback.
func TestRun(t *testing.T) {
	var out strings.Builder
	if err := run(t.Context(), &out); err != nil {
		t.Fatal(err)
	}
	if out.String() != wantOutput {
		t.Errorf("printed\n%s\nwant\n%s", out.String(), wantOutput)
	}
}
