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
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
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
	countView   = entity.View[struct{}, int]{Kind: kindName, Name: "count"}
)

// A counter is one contender.
type counter struct {
	name   string
	add    operation                   // increments a key durably
	read   operation                   // changes nothing; if not nil, it is measured instead of add
	finish func(context.Context) error // if not nil, waits for the work that add left

	preloaded bool   // the keys exist from the start
	runs      uint64 // seeds the choice of keys

	// By key: the calls that succeeded, and the sum of their replies.
	calls, sums []atomic.Int64
}

// An operation returns the count of a key.
type operation func(ctx context.Context, caller, key int) (int, error)

// A scenario selects the workload, the database and the alternative.
type scenario struct {
	baseline baseline
	size     int           // bytes per state
	sqlite   bool          // instead of PostgreSQL
	mysql    bool          // likewise
	oneHost  bool          // instead of durableHosts
	remote   bool          // no call comes from the key's owner
	dormant  bool          // entities stop after shortIdle
	delay    time.Duration // added to each round trip to the database
	document document
}

// shortIdle is so short that a lone caller among 10,000 keys finds about 99% of them dormant.
const shortIdle = 100 * time.Millisecond

// basic is the scenario of the main goals. Only it includes entity.Update.
var basic = scenario{baseline: plainUpdate, size: 100}

// A setup is the running contenders of a scenario.
type setup struct {
	scenario
	id      int
	keys    []string
	padding []byte
	closers []func()
	server  *dbServer // nil for SQLite
	dir     string    // for SQLite's files
	hosts   *cluster  // the cluster that serves ours

	ours, older *counter // methods, and entity.Update; older may be nil
	rivals      []*counter
	created     int // number of keys that every contender has written
}

func (s *setup) atClose(f func()) { s.closers = append(s.closers, f) }

func (s *setup) close() {
	for _, f := range slices.Backward(s.closers) {
		f()
	}
}

func (s *setup) table(name string) string { return fmt.Sprintf("%s_%d", name, s.id) }

// methodsTable returns the table of the hosts that use methods and the given document.
func (s *setup) methodsTable(doc document) string { return s.table(fmt.Sprint("methods", doc)) }

func (s *setup) all() []*counter {
	return slices.DeleteFunc(append([]*counter{s.ours, s.older}, s.rivals...), func(c *counter) bool { return c == nil })
}

// start starts the contenders.
func (s *setup) start(keys int) (err error) {
	s.keys, s.padding = keysWhere(keys, func(string) bool { return true }), make([]byte, s.size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(s.padding) // incompressible
	if s.ours, s.hosts, err = s.entities(true, s.document); err != nil {
		return err
	}
	if s.rivals, err = s.startBaseline(); err != nil {
		return err
	}
	if s.scenario == basic {
		s.older, _, err = s.entities(false, withoutDocument)
	}
	return err
}

// open returns a new pool of connections to the scenario's database.
func (s *setup) open(conns int) (db *sql.DB, err error) {
	switch {
	case s.sqlite:
		db, err = sql.Open("sqlite", filepath.Join(s.dir, "bench.db"))
	case s.mysql:
		db, err = sql.Open("mysql", s.server.url)
	default:
		db, err = s.server.open(conns, s.delay)
	}
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)
	s.atClose(func() { db.Close() })
	return db, nil
}

// entities starts the hosts, each with its own store and pool. They use methods, or else Update.
func (s *setup) entities(methods bool, doc document) (*counter, *cluster, error) {
	c := &cluster{cookie: transport.NewCookie()}
	c.ctx, c.cancel = context.WithCancel(context.Background()) // the hosts serve several works, each with its own timeout
	s.atClose(c.close)
	hosts := durableHosts
	if s.oneHost {
		hosts = 1
	}
	if err := c.form(hosts); err != nil {
		return nil, nil, err
	}
	k := counterKind(methods, s.padding)
	k.Document = doc.derive()
	if s.dormant {
		k.Idle = shortIdle
	}
	for _, n := range c.nodes {
		db, err := s.open(hostConns)
		switch {
		case err != nil:
		case s.sqlite:
			k.Store, err = sqlitestore.New(c.ctx, db, sqlitestore.Config{})
		case s.mysql:
			k.Store, err = mysqlstore.New(c.ctx, db, mysqlstore.Config{Table: s.methodsTable(doc)})
		case methods:
			k.Store, err = pgstore.NewTx(c.ctx, db, pgstore.Config{Table: s.methodsTable(doc)})
		default:
			config := pgstore.Config{Table: s.table("updates")}
			if _, err = pgstore.NewTx(c.ctx, db, config); err == nil { // creates the table
				k.Store, err = pgstore.OpenStates(c.ctx, db, config)
			}
		}
		if err == nil {
			n.host, err = entity.Start(c.ctx, n.Cluster, k)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	nodeOf := func(caller, key int) *node {
		n := c.nodes[caller%hosts]
		if s.remote && n.Owner(s.keys[key]) == n.ID() {
			return c.nodes[(caller+1)%hosts]
		}
		return n
	}
	if !methods {
		return &counter{name: "entity.Update", add: func(ctx context.Context, caller, key int) (int, error) {
			return entity.Call[int](ctx, nodeOf(caller, key).client, s.keys[key], "add", 1)
		}}, c, nil
	}
	return s.methodCounter(k, nodeOf), c, nil
}

// methodCounter returns the contender that does the work of the scenario's baseline with a kind that has handlers.
func (s *setup) methodCounter(k entity.Kind[state], nodeOf func(caller, key int) *node) *counter {
	get := func(ctx context.Context, caller, key int) (int, error) {
		st, err := k.Get(ctx, nodeOf(caller, key).Cluster, s.keys[key])
		if err != nil {
			return 0, err
		}
		return s.countOf(st)
	}

	ours := &counter{name: "Method.Call", add: func(ctx context.Context, caller, key int) (int, error) {
		return addMethod.Call(ctx, nodeOf(caller, key).Cluster, s.keys[key], 1)
	}}
	switch s.baseline {
	case plainSelect:
		ours.name = "View.Call"
		ours.read = func(ctx context.Context, caller, key int) (int, error) {
			return countView.Call(ctx, nodeOf(caller, key).Cluster, s.keys[key], struct{}{})
		}
	case stateSelect:
		ours.name = "Kind.Get"
		ours.read = get
	case pageSelect:
		ours.name = "Kind.Get"
		ours.read = s.readPages(get)
	case outbox:
		ours.name = "Send"
		ours.add = func(ctx context.Context, caller, key int) (int, error) {
			return relayMethod.Call(ctx, nodeOf(caller, key).Cluster, s.keys[key], s.keys[s.receiverOf(key)])
		}
		ours.finish = func(ctx context.Context) error { return delivered(ctx, k.Store.(entity.TxStore)) }
	}
	return ours
}

// receiverOf returns the key to which an increment of key sends its message.
func (s *setup) receiverOf(key int) int { return (key + 1) % len(s.keys) }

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
		entity.HandleView(countView, func(_ context.Context, s *state, _ struct{}) (int, error) { return s.Calls, nil }),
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
