package entity

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/transport"
	_ "modernc.org/sqlite"
)

const (
	durableHosts = 3
	hostConns    = 16 // the default of pgstore
)

var (
	addMethod   = entity.Method[int, int]{Kind: kindName, Name: "add"}
	relayMethod = entity.Method[string, int]{Kind: kindName, Name: "relay"}
)

// A counter is one contender. Its add function increments a key durably, and returns the new count.
type counter struct {
	name   string
	add    func(ctx context.Context, caller, key int) (int, error)
	finish func(context.Context) error // if not nil, waits for the work that add left

	preloaded bool   // the keys exist from the start
	runs      uint64 // seeds the choice of keys

	// By key: the calls that succeeded, and the sum of their replies.
	calls, sums []atomic.Int64
}

// A scenario selects the database and the size of the states.
type scenario struct {
	sqlite   bool
	francis  bool // compare with francis instead of SQL
	messages bool // measure delivered messages instead of calls
	size     int
	delay    time.Duration
}

// basic is the scenario of the goals. Only it includes entity.Update.
var basic = scenario{size: 100}

// A setup is the running contenders of a scenario.
type setup struct {
	scenario
	id      int
	keys    []string
	padding []byte
	closers []func()

	ours, older *counter // older may be nil
	rivals      []*counter
	created     int // the keys that every contender has written
}

func (s *setup) atClose(f func()) { s.closers = append(s.closers, f) }

func (s *setup) close() {
	for _, f := range slices.Backward(s.closers) {
		f()
	}
}

func (s *setup) table(name string) string { return fmt.Sprintf("%s_%d", name, s.id) }

func (s *setup) all() []*counter {
	return slices.DeleteFunc(append([]*counter{s.ours, s.older}, s.rivals...), func(c *counter) bool { return c == nil })
}

// start starts the contenders. The server is nil for SQLite, whose files go in dir.
func (s *setup) start(p *pgServer, dir string, keys int) (err error) {
	s.keys, s.padding = keysWhere(keys, func(string) bool { return true }), make([]byte, s.size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(s.padding) // incompressible
	open := func(conns int) (db *sql.DB, err error) {
		if s.sqlite {
			if db, err = sql.Open("sqlite", filepath.Join(dir, "bench.db")); err == nil {
				db.SetMaxOpenConns(conns)
				db.SetMaxIdleConns(conns)
			}
		} else {
			db, err = p.open(conns, s.delay)
		}
		if err == nil {
			s.atClose(func() { db.Close() })
		}
		return db, err
	}
	if s.ours, err = s.entities(open, true); err != nil {
		return err
	}
	if s.francis {
		c, err := s.startFrancis(p)
		s.rivals = append(s.rivals, c)
		return err
	}
	pools := []int{8, 64}
	if s.sqlite {
		pools = []int{1} // more would only contend for the write lock
	}
	for _, conns := range pools {
		c, err := s.plainSQL(open, conns)
		if err != nil {
			return err
		}
		s.rivals = append(s.rivals, c)
	}
	if s.scenario == basic {
		s.older, err = s.entities(open, false)
	}
	return err
}

// plainSQL sends one prepared UPDATE per increment.
func (s *setup) plainSQL(open func(int) (*sql.DB, error), conns int) (*counter, error) {
	db, err := open(conns)
	if err != nil {
		return nil, err
	}
	table := s.table(fmt.Sprint("plain", conns))
	if _, err := db.Exec(`CREATE TABLE ` + table + ` (id integer PRIMARY KEY, n bigint NOT NULL, padding bytea)`); err != nil {
		return nil, err
	}
	if _, err := db.Exec(fmt.Sprintf(`WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id + 1 < %d)
		INSERT INTO %s SELECT id, 0, $1 FROM ids`, len(s.keys), table), s.padding); err != nil {
		return nil, err
	}
	update, err := db.Prepare(`UPDATE ` + table + ` SET n = n + 1 WHERE id = $1 RETURNING n`)
	return &counter{name: fmt.Sprintf("SQL, pool of %d", conns), preloaded: true, add: func(_ context.Context, _, key int) (n int, err error) {
		err = update.QueryRow(key).Scan(&n) // a context that can end would cost a goroutine
		return n, err
	}}, err
}

// entities starts three hosts, each with its own store and pool. They use methods, or else Update.
func (s *setup) entities(open func(int) (*sql.DB, error), methods bool) (*counter, error) {
	c := &cluster{cookie: transport.NewCookie()}
	c.ctx, c.cancel = context.WithCancel(context.Background()) // the hosts serve several works, each with its own timeout
	s.atClose(c.close)
	for i := range durableHosts {
		if _, err := c.join(fmt.Sprint("n", i)); err != nil {
			return nil, err
		}
	}
	if err := c.converge(); err != nil {
		return nil, err
	}
	k := counterKind(methods, s.padding)
	for _, n := range c.nodes {
		db, err := open(hostConns)
		switch {
		case err != nil:
		case s.sqlite:
			k.Store, err = sqlitestore.New(c.ctx, db, sqlitestore.Config{})
		case methods:
			k.Store, err = pgstore.NewTx(c.ctx, db, pgstore.Config{Table: s.table("methods")})
		default:
			k.Store, err = pgstore.New(c.ctx, db, pgstore.Config{Table: s.table("updates")})
		}
		if err == nil {
			n.host, err = entity.Start(c.ctx, n.Cluster, k)
		}
		if err != nil {
			return nil, err
		}
	}
	switch {
	case s.messages:
		return &counter{name: "Send", add: func(ctx context.Context, caller, key int) (int, error) {
			return relayMethod.Call(ctx, c.nodes[caller%durableHosts].Cluster, s.keys[key], s.keys[(key+1)%len(s.keys)])
		}, finish: func(ctx context.Context) error { return delivered(ctx, k.Store.(entity.TxStore)) }}, nil
	case methods:
		return &counter{name: "Method.Call", add: func(ctx context.Context, caller, key int) (int, error) {
			return addMethod.Call(ctx, c.nodes[caller%durableHosts].Cluster, s.keys[key], 1)
		}}, nil
	}
	return &counter{name: "entity.Update", add: func(ctx context.Context, caller, key int) (int, error) {
		return entity.Call[int](ctx, c.nodes[caller%durableHosts].client, s.keys[key], "add", 1)
	}}, nil
}

func counterKind(methods bool, padding []byte) entity.Kind[state] {
	add := func(_ context.Context, s *state, delta int) (int, error) {
		s.Calls, s.Data = s.Calls+delta, padding
		return s.Calls, nil
	}
	k := entity.Kind[state]{Name: kindName, Idle: time.Hour}
	if !methods {
		k.Init = func(_ context.Context, e *entity.Entity[state]) error {
			entity.Update(e, "add", add)
			return nil
		}
		return k
	}
	k.Handlers = []entity.Handler[state]{
		entity.Handle(addMethod, func(ctx context.Context, tx *entity.Tx[state], delta int) (int, error) {
			return add(ctx, tx.State, delta)
		}),
		// The message changes the receiver's state, but not its count, which the replies must match.
		entity.Handle(relayMethod, func(ctx context.Context, tx *entity.Tx[state], to string) (int, error) {
			if to == "" {
				tx.State.Received++
				return 0, nil
			}
			relayMethod.Send(tx, to, "")
			return add(ctx, tx.State, 1)
		}),
	}
	return k
}

// delivered waits until every message has committed at its receiver.
func delivered(ctx context.Context, store entity.TxStore) error {
	for {
		if b, err := store.Backlog(ctx, kindName); err != nil || b.Messages == 0 {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
