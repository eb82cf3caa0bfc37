package membership_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// logged runs a test on n nodes that evict after two minutes, and share one log. find returns the
// matches of a regular expression in that log.
func logged(t *testing.T, n int, test func(w *world, find func(pattern string) [][]string)) {
	var log lockedText
	config := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir, c.Eviction.After = "", 2*time.Minute
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	}}
	bubble(t, config, n, func(w *world) {
		test(w, func(pattern string) [][]string {
			log.mu.Lock()
			defer log.mu.Unlock()
			return regexp.MustCompile(pattern).FindAllStringSubmatch(log.text.String(), -1)
		})
	})
}

func TestLogFollowsAnIncident(t *testing.T) {
	logged(t, 5, func(w *world, find func(string) [][]string) {
		step := func(do func(), patterns ...string) {
			w.Helper()
			before := make(map[string]int)
			for _, p := range patterns {
				before[p] = len(find(p))
			}
			do()
			elapse(50 * time.Second)
			for _, p := range patterns {
				if n := len(find(p)) - before[p]; n != 1 {
					w.Errorf("%d new lines match %q, want 1", n, p)
				}
			}
		}
		step(func() { w.Partition("n5") }, `WARN.* node=n1 event=down member=n5`, `WARN.* is isolated.* node=n5`)
		step(w.Heal, `node=n1 event=up member=n5`, `reaches a member again" node=n5`)
		step(func() { w.Node("n5").Close() }, `node=n1 event=stopped member=n5`, `link-down node=n1 peer=n5 \S+ reason=closed\n`)
		step(func() { elapse(2 * time.Minute) }, `node=n1 event=exited member=n5 reason=evicted`)
		step(func() { w.leave("n4") }, `node=n1 event=exited member=n4 reason=left`, `node=n4 event=left`)
		step(func() { w.ok("remove", w.Node("n1").Remove(w.Context(), "n3")) }, `WARN.* node=n3 event=ousted.* by=n1`)
		step(func() { w.Node("n2").Close() })
		if lines := find(`isolated.* node=n[1-4]| node=.* node=`); lines != nil {
			w.Errorf("the log has %q", lines)
		}
	})
}

func TestLoggedCountsAddUpToStats(t *testing.T) {
	ends := map[string]func(*membership.Cluster){
		"a minute": func(*membership.Cluster) { elapse(time.Minute) },
		"Close":    func(c *membership.Cluster) { c.Close() },
	}
	for name, end := range ends {
		for _, servers := range []int{1, 100} { // the limit on repeats tells 64 apart
			logged(t, 2, func(w *world, find func(string) [][]string) {
				node := w.Node("n1")
				for i := range 300 {
					w.ok("cast", genserver.Cast(w.Context(), node.Kernel(), fmt.Sprint("typo", i%servers, "@n2"), "add", 1))
					elapse(10 * time.Millisecond)
				}
				end(node)

				sum, lines := 0, find(`outgoing casts were dropped" node=n1 .* count=(\d+)`)
				for _, line := range lines {
					n, _ := strconv.Atoi(line[1])
					sum += n
				}
				if dropped := node.Kernel().Stats().Dropped["no-server"]; sum != 300 || dropped != 300 || len(lines) > 2*servers {
					w.Errorf("%d servers, after %s: %d lines count %d casts, and Stats %d, want 300", servers, name, len(lines), sum, dropped)
				}
			})
		}
	}
}

// A stuckLog is a handler that blocks at every level until it is closed.
type stuckLog chan struct{}

func (l stuckLog) Enabled(context.Context, slog.Level) bool { return true }
func (l stuckLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l stuckLog) WithGroup(string) slog.Handler            { return l }

func (l stuckLog) Handle(context.Context, slog.Record) error {
	<-l
	return nil
}

func TestBlockedLogStallsNoGossip(t *testing.T) {
	var stuck stuckLog
	config := clustertest.Config{Node: func(c *membership.Config) {
		if stuck == nil {
			stuck = make(stuckLog) // inside the bubble
		}
		c.Dir, c.Logger, c.Eviction.After = "", slog.New(stuck), 30*time.Second
	}}
	bubble(t, config, 5, func(w *world) {
		defer close(stuck)
		w.Network().Cut("n1", "n2") // logs a relay
		elapse(time.Minute)
		w.Network().Heal("n1", "n2")
		w.Kill("n3", "n4", "n5")
		elapse(2 * time.Minute)

		w.WaitAgree()
		if w.Node("n1").State().EvictionBlocked == "" {
			w.Error("n1 has not reported the blocked eviction")
		}
		w.ok("close", w.Node("n1").Close())
	})
}
