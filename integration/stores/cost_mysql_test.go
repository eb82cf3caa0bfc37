//go:build mysql && linux

package stores_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/go-sql-driver/mysql"
)

// BenchmarkMySQLServerCPU reports the server's CPU time for each commit of a 200-byte state.
func BenchmarkMySQLServerCPU(b *testing.B) {
	s := newMySQL(b)
	db := s.open(b, func(c *mysql.Config) { c.InterpolateParams = true })
	store, err := mysqlstore.New(b.Context(), db, mysqlstore.Config{})
	must(b, err)
	var serial atomic.Int64

	// With messages, each commit consumes the message that the previous one has sent.
	write := func(commits int, messages bool) (err error) {
		c := entity.Commit{Kind: "kind", Key: fmt.Sprint(serial.Add(1)), State: make([]byte, 200)}
		for range commits {
			rand.Read(c.State)
			if len(c.Send) > 0 {
				c.Consume = []string{c.Send[0].ID}
			}
			if messages {
				c.Send = []entity.Message{{ID: fmt.Sprintf("%032x", serial.Add(1)), Kind: c.Kind, Key: c.Key, Method: "m", Body: c.State}}
			}
			if c.Old, err = store.Commit(context.Background(), c); err != nil {
				return err
			}
		}
		return nil
	}
	for _, writers := range []int{1, 64} {
		for _, messages := range []bool{false, true} {
			b.Run(fmt.Sprintf("writers=%d/messages=%t", writers, messages), func(b *testing.B) {
				const commits = 300
				before := processCPU(b, s.process.Process.Pid)
				for b.Loop() {
					errs := make([]error, writers)
					var all sync.WaitGroup
					for i := range writers {
						all.Go(func() { errs[i] = write(commits, messages) })
					}
					all.Wait()
					must(b, errors.Join(errs...))
				}
				used := processCPU(b, s.process.Process.Pid) - before
				b.ReportMetric(float64(used.Microseconds())/float64(b.N*writers*commits), "server-us/commit")
			})
		}
	}
}

// processCPU returns the user and system time of a process whose name has no space.
func processCPU(t testing.TB, pid int) (total time.Duration) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	must(t, err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, err := strconv.Atoi(field)
		must(t, err)
		total += time.Duration(ticks) * 10 * time.Millisecond
	}
	return total
}

// This counts rows and index entries, because the server's count of pages includes its background work.
func TestMySQLRowsReadBesideABacklog(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		db := s.open(t)
		db.SetMaxOpenConns(1) // the counters belong to a connection
		multiply := fmt.Sprintf(`INSERT INTO clusterluck_entities_queue (id, home, kind, %s, alarm, method, size, body, attempts, created, due, pos)
			WITH RECURSIVE n (j) AS (SELECT 0 UNION ALL SELECT j + 1 FROM n WHERE j < 499)
			SELECT LPAD(i, 32, '0'), home, kind, q.key, alarm, method, size, body, 0, created, due + i, pos
			FROM clusterluck_entities_queue q, (SELECT a.j * 500 + b.j AS i FROM n a, n b) numbers WHERE i < %d`, "`key`", hotRows)
		checkPagesBesideBacklog(t, mysqlTable(t, db, ""), db, multiply, s.rowCounter(t, db))
	})
}

func TestMySQLCostOfCounts(t *testing.T) {
	eachMySQL(t, func(t *testing.T, s *mysqlServer) {
		db := s.open(t)
		db.SetMaxOpenConns(1)
		grow := func(first, last int) {
			execute(t, db, fmt.Sprintf(`INSERT INTO clusterluck_entities_queue (id, home, kind, %s, alarm, method, size, body, attempts, created, due)
				WITH RECURSIVE n (j) AS (SELECT 0 UNION ALL SELECT j + 1 FROM n WHERE j < 799)
				SELECT LPAD(i, 32, '0'), 'home', 'kind', 'key', 0, 'm', 0, '', 0, i, i
				FROM (SELECT a.j * 800 + b.j AS i FROM n a, n b) numbers WHERE i BETWEEN %d AND %d ORDER BY i`, "`key`", first, last))
		}
		checkCostOfCounts(t, mysqlTable(t, db, ""), grow, s.rowCounter(t, db))
	})
}

// rowCounter returns a function that counts the rows and index entries that its argument reads. The pool must have
// one connection.
func (s *mysqlServer) rowCounter(t *testing.T, db *sql.DB) func(func()) int {
	status := map[bool]string{false: "performance_schema", true: "information_schema"}[s.mariaDB] + ".session_status"
	total := func() (n int) {
		must(t, db.QueryRow(`SELECT CAST(SUM(variable_value) AS SIGNED) FROM `+status+`
			WHERE variable_name LIKE 'Handler_read%' OR variable_name = 'Handler_icp_attempts'`).Scan(&n))
		return n
	}
	return func(f func()) int {
		first, before := total(), total()
		f()
		return total() - before - (before - first) // the count reads rows too
	}
}
