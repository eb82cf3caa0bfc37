//go:build mysql && linux

package stores_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/go-sql-driver/mysql"
)

func TestMySQLConformance(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		var tables atomic.Int64
		for name, adjust := range map[string]func(*mysql.Config){
			"default": func(*mysql.Config) {},
			"other settings": func(c *mysql.Config) {
				c.InterpolateParams, c.ClientFoundRows, c.ParseTime = true, true, true
				c.Params = map[string]string{"time_zone": "'+05:45'", "sql_mode": "'ANSI,NO_BACKSLASH_ESCAPES'"}
			},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				db := s.open(t, adjust)
				storetest.Conformance(t, func(t *testing.T) entity.Store { return awaitMySQLStore(t, db, fmt.Sprint("t", tables.Add(1))) })
			})
		}
		t.Run("faults", func(t *testing.T) {
			r, relayed := newRelay(t, s.port), s.endpoint
			relayed.port = r.port
			storetest.FaultConformance(t, func(t *testing.T) entity.TxStore { return awaitMySQLStore(t, relayed.open(t), "") }, r.breakOpen)
		})
	})
}

// In each round the server crashes, connections break between a commit and its reply, and a host is killed.
func TestMySQLProcessesAreLinearizable(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		p := newProcessRun(t, s.endpoint)
		p.run(func() {
			for round := range testenv.Size(2, 5, 10) {
				s.crash()
				must(t, s.start())
				p.w.counts.add("server-crashes", 1)
				p.progress()
				p.loseReplies(10)
				p.progress()
				p.killHost(processHosts[round%len(processHosts)])
				p.progress()
			}
		})
	})
}

// These hosts are in one process, so the workload can also partition them, which makes their writes conflict.
func TestMySQLIsLinearizable(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		eachStyle(t, func(t *testing.T, methods bool) {
			checkSeeds(t, testenv.Size(1, 2, 20), func(t *testing.T, w *workload) {
				var lose atomic.Int64
				relayed := s.endpoint
				relayed.port = newLossyRelay(t, s.port, &lose, w.counts).port
				db, table := relayed.open(t, interpolate), fmt.Sprintf("t_%v_%d", methods, w.seed)
				store := newOutside(t, awaitMySQLStore(t, db, table))
				w.store, w.methods = store, methods
				w.orders = newSQLOrders(t, store, db, table+"_orders")
				round := 0
				w.during = func() {
					lose.Add(5)
					round++
					if round != 2 {
						return
					}
					store.do(func(context.Context) {
						s.crash()
						if err := s.start(); err != nil {
							t.Error(err)
						}
					})
					w.counts.add("server-crashes", 1)
				}
			}, "server-crashes", "connections-broken-after-commit")
		})
	})
}
