package mysqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const (
	// mapLife is the time after which a use of the store reads the list of shards again.
	mapLife = 10 * time.Second

	// probePause is the least time between two probes of a shard that is down.
	probePause = 100 * time.Millisecond

	// surveyPause is the least time between two surveys, and the time after which a batch prompts one.
	surveyPause = time.Second

	// backgroundLimit limits a statement for which no caller waits.
	backgroundLimit = time.Minute
)

// A shard is one server's part of the tables. It has its own connections and batches, so that it cannot
// delay the others. A database other than Vitess has one.
type shard struct {
	idRange
	peers *shardMap
	db    *sqlbase.DB

	writes            *sqlbase.Batcher
	records, versions *sqlbase.Reader
	lastLone          atomic.Pointer[time.Time] // when a write outside a transaction last succeeded

	fault   atomic.Pointer[error] // set from a poll that only other shards have answered, until a probe succeeds
	probing atomic.Bool
}

func (sh *shard) conn(ctx context.Context, s *sqlbase.Session) conn {
	return conn{engine: sh.peers.engine, ctx: ctx, session: s, shard: sh}
}

// down returns an error that wraps entity.ErrStore if the shard should be left alone. The gateway would
// hold each statement for many seconds, while it waits for a new primary.
func (sh *shard) down() error {
	fault := sh.fault.Load()
	if fault == nil {
		return nil
	}
	if sh.probing.CompareAndSwap(false, true) {
		go sh.probe()
	}
	return sqlbase.Unavailable(fmt.Errorf("the shard is down: %v", *fault))
}

func (sh *shard) probe() {
	ctx, cancel := context.WithTimeout(context.Background(), backgroundLimit)
	defer cancel()
	if _, err := sh.read(ctx, func(c conn) (int64, error) { return c.now(sh.first) }); err == nil {
		sh.fault.Store(nil)
	}
	time.AfterFunc(probePause, func() { sh.probing.Store(false) })
}

// sendWatched is like send, and prompts a survey if a batch that sends to another shard is slow or fails.
// Polls are not enough to find a shard that is down: a host whose deliveries all wait makes none.
func (sh *shard) sendWatched(session *sqlbase.Session, writes []*sqlbase.Write, stalled bool) {
	if !sh.peers.engine.vitess() || !slices.ContainsFunc(writes, sh.sendsElsewhere) {
		sh.send(session, writes, stalled)
		return
	}
	slow := time.AfterFunc(surveyPause, sh.peers.survey)
	defer slow.Stop()
	sh.send(session, writes, stalled)
	if slices.ContainsFunc(writes, func(w *sqlbase.Write) bool { return w.Err != nil }) {
		go sh.peers.survey()
	}
}

func (sh *shard) sendsElsewhere(w *sqlbase.Write) bool {
	return slices.ContainsFunc(w.Send, func(m entity.Message) bool {
		id := string(sqlbase.RowID(m.Kind, m.Key))
		return id < sh.first || id > sh.last
	})
}

// A shardMap lists the shards of a store. It is safe for concurrent use.
//
// The gateway routes every statement by itself, so an outdated list is still correct. Its batches
// merely span the parts of a shard that was split.
type shardMap struct {
	engine    *engine
	surveying atomic.Bool

	mu         sync.Mutex
	shards     []*shard // in order; replaced as a whole
	read       time.Time
	refreshing bool
	pastSweeps uint64 // of the shards that were replaced
}

func newShardMap(e *engine, ranges []idRange) *shardMap {
	m := &shardMap{engine: e, read: time.Now()}
	m.replaceLocked(ranges)
	return m
}

func (m *shardMap) all() []*shard {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.engine.vitess() && !m.refreshing && time.Since(m.read) > mapLife {
		m.refreshing = true
		go m.refresh(m.shards[0].db)
	}
	return m.shards
}

func (m *shardMap) refresh(db *sqlbase.DB) {
	ctx, cancel := context.WithTimeout(context.Background(), backgroundLimit)
	defer cancel()
	ranges, err := readRanges(ctx, db, m.engine.keyspace)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.refreshing = false
	m.read = time.Now()
	same := func(r idRange, sh *shard) bool { return r == sh.idRange }
	if err == nil && !slices.EqualFunc(ranges, m.shards, same) {
		m.replaceLocked(ranges)
	}
}

// survey finds the shards that are down, unless another survey is running or has just ended.
func (m *shardMap) survey() {
	if !m.surveying.CompareAndSwap(false, true) {
		return
	}
	var limit time.Duration // it grows while a shard is only slow
	for _, sh := range m.all() {
		limit = max(limit, 2*sh.db.StatementLimit())
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, _ = m.askLive(ctx, reading(func(c conn) (int64, error) { return c.now(c.shard.first) }))
	time.AfterFunc(surveyPause, func() { m.surveying.Store(false) })
}

// replaceLocked starts over with new shards. The previous ones finish their writes.
func (m *shardMap) replaceLocked(ranges []idRange) {
	m.pastSweeps = m.sweepsLocked()
	m.shards = nil
	for _, r := range ranges {
		sh := &shard{idRange: r, peers: m, db: m.engine.newPool()}
		sh.writes = sh.db.NewBatcher(sh.sendWatched)
		sh.records = sh.db.NewReader(recordLookup(sh))
		sh.versions = sh.db.NewReader(versionLookup(sh))
		m.shards = append(m.shards, sh)
	}
}

func (m *shardMap) sweeps() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sweepsLocked()
}

func (m *shardMap) sweepsLocked() uint64 {
	n := m.pastSweeps
	for _, sh := range m.shards {
		n += sh.db.Sweeps()
	}
	return n
}

// of returns the shard of a row ID.
func (m *shardMap) of(id string) *shard {
	shards := m.all()
	i, _ := slices.BinarySearchFunc(shards, id, func(sh *shard, id string) int { return strings.Compare(sh.last, id) })
	return shards[min(i, len(shards)-1)]
}

// route returns the shard of a key, and an error if that is down.
func (m *shardMap) route(kind, key string) (*shard, error) {
	sh := m.of(string(sqlbase.RowID(kind, key)))
	return sh, sh.blame(sh.down())
}

// askAll runs op on all shards, and fails if one does.
func (m *shardMap) askAll[T any](ctx context.Context, op operation[T]) ([]T, error) {
	shards := m.all()
	results, errs := askEach(ctx, shards, op)
	for i, err := range errs {
		if err != nil {
			return results, shards[i].blame(err)
		}
	}
	return results, nil
}

// askLive returns the results of the shards that work, and fails only if none does. The others count as down.
func (m *shardMap) askLive[T any](ctx context.Context, op operation[T]) (live []T, _ error) {
	shards := m.all()
	limited := ctx
	if deadline, ok := ctx.Deadline(); ok && len(shards) > 1 { // a silent shard must leave time to return the rest
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	results, errs := askEach(limited, shards, op)
	if !slices.Contains(errs, nil) {
		return nil, shards[0].blame(errs[0])
	}
	for i, err := range errs {
		switch {
		case err == nil:
			live = append(live, results[i])
		case ctx.Err() == nil && !errors.Is(err, entity.ErrStore): // it was asked, and had its time
			shards[i].fault.Store(&err)
		}
	}
	return live, nil
}

// askEach runs op on the shards that are not down, at the same time.
func askEach[T any](ctx context.Context, shards []*shard, op operation[T]) ([]T, []error) {
	results, errs := make([]T, len(shards)), make([]error, len(shards))
	var asking sync.WaitGroup
	for i, sh := range shards {
		errs[i] = sh.down()
		if errs[i] == nil {
			asking.Go(func() { results[i], errs[i] = op(ctx, sh) })
		}
	}
	asking.Wait()
	return results, errs
}
