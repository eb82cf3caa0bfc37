package membership_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestInvalidKernelSettingsAreNamed(t *testing.T) {
	for field, c := range map[string]membership.Config{
		"CallTimeout": {CallTimeout: time.Second, Profile: membership.WAN},
		"BodyMax":     {BodyMax: membership.MinBodyMax - 1},
		"QueueLen":    {QueueLen: -1},
		"QueueBytes":  {QueueBytes: -1},
		"MaxRetries":  {MaxRetries: -1},
	} {
		c.ID, c.Addr, c.Insecure = "a", "127.0.0.1:0", true
		n, err := membership.Start(t.Context(), c)
		if err == nil {
			n.Close()
		}
		if !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want ErrConfig that names %s", err, field)
		}
	}
}

func smallestLimits(c *membership.Config) {
	c.CallTimeout, c.BodyMax, c.QueueLen, c.QueueBytes, c.MaxRetries = 500*time.Millisecond, membership.MinBodyMax, 1, 1, 1
}

func TestKernelSettingsApply(t *testing.T) {
	var mu sync.Mutex
	seen := make(map[string]uint64)
	config := clustertest.Config{EncodeLocal: true, Node: func(c *membership.Config) {
		smallestLimits(c)
		c.QueueBytes, c.MaxRetries = 1000, 3
		c.OnEvent = func(e transport.Event) {
			mu.Lock()
			defer mu.Unlock()
			seen[e.Kind.String()+" "+e.Server+" "+e.Reason] += max(e.Count, 1)
		}
	}}
	bubble(t, config, 2, func(w *world) {
		k := w.Node("n1").Kernel()
		if !k.EncodeLocal() || k.CallTimeout() != 500*time.Millisecond {
			w.Errorf("EncodeLocal is %v and CallTimeout %v, want true and 500ms", k.EncodeLocal(), k.CallTimeout())
		}
		cast := func(n int) error { return genserver.Cast(context.Background(), k, "box@n2", "put", make([]byte, n)) }
		if err := cast(membership.MinBodyMax); !errors.Is(err, transport.ErrTooLarge) {
			w.Errorf("cast beyond BodyMax: got %v, want ErrTooLarge", err)
		}
		w.Kill("n2")
		elapse(time.Millisecond)
		if err := cast(2000); !errors.Is(err, transport.ErrTooLarge) {
			w.Errorf("cast beyond QueueBytes: got %v, want ErrTooLarge", err)
		}
		w.ok("casts", errors.Join(cast(1), cast(1), cast(1)))
		elapse(time.Minute)
		mu.Lock()
		defer mu.Unlock()
		if seen["dropped box queue"] != 2 || seen["dropped box gave-up"] != 1 || seen["gave-up  "] == 0 || seen["dropped gossip not-connected"] > 0 {
			w.Errorf("got events %v, want 2 casts dropped by the queue, 1 on giving up, and no gossip", seen)
		}
	})
}

func TestGossipSurvivesSmallLimitsAndBadOnEvent(t *testing.T) {
	var release chan struct{}
	config := clustertest.Config{EncodeLocal: true, Node: func(c *membership.Config) {
		smallestLimits(c)
		if release == nil {
			release = make(chan struct{})
		}
		if c.ID == "n2" {
			return // Kill would wait for a blocked OnEvent, long enough for probes to time out
		}
		panicked := false
		c.OnEvent = func(transport.Event) { // blocks on both survivors, or one could inform the other
			if !panicked {
				panicked = true
				panic("injected")
			}
			<-release
		}
	}}
	bubble(t, config, 3, func(w *world) {
		defer close(release)
		want := func(status membership.Status) {
			w.Helper()
			if m, _ := w.Node("n1").Member("n2"); m.Status != status {
				w.Errorf("n2 is %s, want %s", m.Status, status)
			}
		}
		w.Partition("n2")
		elapse(5 * time.Minute)
		want(membership.StatusDown)
		w.Heal()
		elapse(2 * time.Minute)
		want(membership.StatusAlive)
		w.Kill("n2")
		elapse(time.Second) // only the kernel's events reveal a crash so soon
		want(membership.StatusDown)
	})
}
