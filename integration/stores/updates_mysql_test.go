//go:build mysql && linux

package stores_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/go-sql-driver/mysql"
)

// checkMySQLSharedUpdates checks that the writes which share one UPDATE keep their own results.
func checkMySQLSharedUpdates(t *testing.T, s *mysqlServer) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	db := s.open(t)
	strict := s.open(t, interpolate, func(c *mysql.Config) { c.Params = map[string]string{"sql_safe_updates": "1"} })

	// The names of the table and of the application's column must not collide with the store's aliases.
	stores := []*mysqlstore.Store{mysqlTable(t, db, "locked"), mysqlTable(t, strict, "locked")}
	execute(t, db, `ALTER TABLE locked ADD n TINYINT, ADD parent VARBINARY(32), ADD FOREIGN KEY (parent) REFERENCES locked_queue (id)`)

	poisons := []string{"signal", "own number", "out of range", "wrong type", "truncated", "dangling"}
	execute(t, db, `CREATE TRIGGER poisoned BEFORE UPDATE ON locked FOR EACH ROW CASE new.state
		WHEN 'signal' THEN SIGNAL SQLSTATE '45000';
		WHEN 'own number' THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 30001;
		WHEN 'out of range' THEN SET new.n = 1000;
		WHEN 'wrong type' THEN SET new.n = 'text';
		WHEN 'truncated' THEN SET new.n = '1 text';
		WHEN 'dangling' THEN SET new.parent = 'missing';
		ELSE BEGIN END;
		END CASE`)
	status := func(name string) (n int) {
		must(t, db.QueryRow(`SHOW GLOBAL STATUS LIKE '`+name+`'`).Scan(new(string), &n))
		return n
	}

	// race writes a version of each key through the given stores at once, and expects one winner.
	race := func(old uint64, stores []*mysqlstore.Store) {
		var keys sync.WaitGroup
		for k := range 32 {
			keys.Go(func() {
				key := fmt.Sprint("key", k)
				won := make(chan string, len(stores))
				var writers sync.WaitGroup
				for i, store := range stores {
					writers.Go(func() {
						state := fmt.Sprintf("\xff%s-%d-%d", key, old, i)
						switch _, err := store.Swap(ctx, "kind", key, old, []byte(state)); {
						case err == nil:
							won <- state
						case !errors.Is(err, entity.ErrConflict):
							t.Errorf("%s: %v", key, err)
						}
					})
				}
				writers.Wait()
				state, version, err := stores[0].Load(ctx, "kind", key)
				if winners := len(won); winners != 1 || string(state) != <-won || version != old+1 {
					t.Errorf("%s has %d winners, state %q, version %d and error %v", key, winners, state, version, err)
				}
			})
		}
		keys.Wait()
	}
	shared, version := status("Com_update_multi"), uint64(0)
	for ; version < 10; version++ {
		race(version, stores)
	}
	if status("Com_update_multi") == shared {
		t.Error("no writes have shared an UPDATE")
	}

	// One write among the others is refused by a trigger, and one has a locked row.
	must(t, errorOf(stores[0].Swap(ctx, "kind", "refused", 0, []byte("state"))))
	for ; version < 22; version++ {
		store, key := stores[version%2], fmt.Sprint("locked", version)
		must(t, errorOf(store.Swap(ctx, "kind", key, 0, []byte(key))))
		var id []byte
		must(t, db.QueryRow(`SELECT id FROM locked WHERE state = ?`, key).Scan(&id))
		tx, err := db.BeginTx(ctx, nil)
		must(t, err)
		must(t, errorOf(tx.Exec(`SELECT 1 FROM locked WHERE id = ? FOR UPDATE`, id)))

		poison := poisons[int(version/2)%len(poisons)] // each with both stores
		locked, refused := make(chan error, 1), make(chan error, 1)
		go func() { refused <- errorOf(store.Swap(ctx, "kind", "refused", 1, []byte(poison))) }()
		go func() { locked <- errorOf(store.Swap(ctx, "kind", key, 1, []byte("late"))) }()
		race(version, []*mysqlstore.Store{store})
		if err := <-refused; outcomeOf(err) != "failed" {
			t.Errorf("%s: the refused write has the error %v, want ErrStore", poison, err)
		}
		must(t, tx.Rollback())
		must(t, <-locked)
	}
}
