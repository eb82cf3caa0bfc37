//go:build postgres && linux

package stores_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// newDatabase creates an empty database, and returns its URL.
func (s *server) newDatabase(t testing.TB, name string) string {
	execute(t, s.open(t), "CREATE DATABASE "+name)
	return strings.Replace(s.url(), "/postgres?", "/"+name+"?", 1)
}

func TestPostgresReplicasNeedOnlyTheDatabase(t *testing.T) {
	s := newServer(t)
	checkReplicas(t, s.url(), func() string {
		staging := s.newDatabase(t, "staging")
		must(t, s.run("pg_dump", "-Fc", "-f", "dump", s.url()))
		must(t, s.run("pg_restore", "-d", staging, "dump"))
		return staging
	})
}

func TestPostgresJobsRunOnce(t *testing.T) {
	t.Run("rollout", func(t *testing.T) { checkRolloutRunsJobsOnce(t, newServer(t).url()) })
	t.Run("separated", func(t *testing.T) { checkSeparatedReplicasRunJobsOnce(t, newServer(t).url()) })
	t.Run("stop", func(t *testing.T) { checkStopOfAllRunsHandlersOnce(t, newServer(t).url()) })
}

// BenchmarkPostgresReplicas compares durable calls between two nodes that trust each other through the
// store with those between two that have a cookie. The pairs take turns, so noise affects both alike.
func BenchmarkPostgresReplicas(b *testing.B) {
	s := newServer(b)
	pairs := []*membership.Cluster{
		startPair(b, s.newDatabase(b, "keys"), ""), startPair(b, s.newDatabase(b, "cookie"), transport.NewCookie()),
	}
	round := 0
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			var took [2]time.Duration
			for b.Loop() {
				round++
				for _, i := range []int{round % 2, 1 - round%2} {
					took[i] += timeCalls(b, pairs[i], callers, round)
				}
			}
			b.ReportMetric(took[0].Seconds()/took[1].Seconds(), "time/cookie")
		})
	}
}

func timeCalls(b *testing.B, node *membership.Cluster, callers, round int) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			for n := range 10 {
				if _, err := ledgerAppend.Call(b.Context(), node, fmt.Sprint(round/10, "/", caller), n); err != nil {
					b.Error(err)
				}
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

// startPair starts a host, and returns a second member that hosts nothing.
func startPair(b *testing.B, database, cookie string) (node *membership.Cluster) {
	store := storeAt(b, database)
	for i, kinds := range [][]service.Kind{{service.HostWithStore(ledgers, store)}, nil} {
		ready := make(chan *membership.Cluster, 1)
		c := service.Config{
			Node: membership.Config{Addr: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)},
			HTTP: "off", Kinds: kinds, Store: store, OnReady: func(n *membership.Cluster) { ready <- n },
		}
		if cookie != "" {
			c.Store, c.Node.ID, c.Node.Cookie = nil, fmt.Sprint(i), cookie
		}
		ended := make(chan error, 1)
		go func() { ended <- service.Run(b.Context(), c) }()
		host := node
		select {
		case node = <-ready:
		case err := <-ended:
			b.Fatal(err)
		}
		b.Cleanup(func() { <-ended })
		if host != nil {
			must(b, node.Meet(b.Context(), host.Addr()))
		}
	}
	return node
}
