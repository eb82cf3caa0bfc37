package entity

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// A job is the argument of a handler, in both systems.
type job struct {
	Index int
	Key   string
}

// Kind implements [river.JobArgs].
func (job) Kind() string { return kindName }

var jobMethod = entity.Method[job, struct{}]{Kind: kindName, Name: "run"}

// workers configures the hosts of a queue.
type workers struct {
	hosts       int
	limit       int  // concurrent handlers per host; 0 if the workload sets no limit
	localSender bool // the sender shares the first host's store or client
	handle      func(job)
}

// A queue is a running job queue.
type queue struct {
	pool   *pgxpool.Pool // the sender's
	insert func(pgx.Tx, []job) error
	notify func(key string) error // follows the commit; nil if the hosts need no signal

	table      string
	unfinished string // the condition for the table's rows that are not done
	remains    string // the rows that finished jobs may leave, which exclude the hosts' own records
}

// A queueStarter starts one of the compared systems.
type queueStarter func(*testbed, workers) (*queue, error)

// startEntityQueue starts hosts whose handler keeps no state.
func startEntityQueue(b *testbed, w workers) (*queue, error) {
	stores, err := b.newStores(w.hosts + 1)
	if err != nil {
		return nil, err
	}
	handler := entity.Handle(jobMethod, func(_ context.Context, tx *entity.Tx[state], j job) (struct{}, error) {
		w.handle(j)
		tx.Delete()
		return struct{}{}, nil
	})
	kind := entity.Kind[state]{Name: kindName, MaxDeliveries: w.limit, Handlers: []entity.Handler[state]{handler}}
	if err := b.host(kind, stores[:w.hosts]); err != nil {
		return nil, err
	}
	sender := stores[w.hosts]
	if w.localSender {
		sender = stores[0]
	}
	q := &queue{table: "states_queue", unfinished: "true", remains: "states WHERE kind = '" + kindName + "'"}
	if q.pool, err = b.newPool(); err != nil {
		return nil, err
	}
	q.insert = func(tx pgx.Tx, jobs []job) error {
		items := make([]entity.EnqueueItem[job], len(jobs))
		for i, j := range jobs {
			items[i] = entity.EnqueueItem[job]{Key: j.Key, Request: j}
		}
		return jobMethod.EnqueueMany(b.ctx, sender.InTx(pgstore.Pgx(tx)), items)
	}
	if w.localSender || w.hosts == 0 {
		return q, nil
	}
	q.notify = func(key string) error {
		_, err := q.pool.Exec(b.ctx, "SELECT pg_notify('wake', $1)", key)
		return err
	}
	return q, listen(b, b.hosts.nodes[0].host)
}

// listen passes notifications to a host until b is closed.
func listen(b *testbed, host *entity.Host) error {
	conn, err := pgx.Connect(b.ctx, b.server.url)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(b.ctx)
	var listener sync.WaitGroup
	b.atClose(func() {
		cancel()
		listener.Wait()
		conn.Close(b.ctx)
	})
	if _, err := conn.Exec(ctx, "LISTEN wake"); err != nil {
		return err
	}
	listener.Go(func() {
		for {
			n, err := conn.WaitForNotification(ctx)
			if err != nil {
				return
			}
			host.Wake(n.Payload)
		}
	})
	return nil
}

// River's defaults favor a low load on the database: it would fetch only ten times a second.
const (
	riverCooldown = 5 * time.Millisecond
	riverPoll     = 10 * time.Millisecond // under a limit, so that free workers are refilled promptly
	riverWorkers  = 2000                  // per client, without a limit
)

// startRiver starts a client of River for each host, on its native driver.
func startRiver(b *testbed, w workers) (*queue, error) {
	pool, err := b.newPool()
	if err != nil {
		return nil, err
	}
	driver, logger := riverpgxv5.New(pool), slog.New(slog.DiscardHandler)
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Schema: b.schema, Logger: logger})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(b.ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, err
	}
	config := river.Config{Schema: b.schema, Logger: logger, FetchCooldown: riverCooldown}
	sender, err := river.NewClient(driver, new(config))
	if err != nil {
		return nil, err
	}
	for i := range w.hosts {
		config.ID = fmt.Sprint("n", i)
		client, err := startRiverClient(b, w, config)
		if err != nil {
			return nil, err
		}
		if i == 0 && w.localSender {
			sender = client
		}
	}
	q := &queue{pool: pool, table: "river_job", unfinished: "state IN ('available', 'running')", remains: "river_job"}
	q.insert = func(tx pgx.Tx, jobs []job) error {
		params := make([]river.InsertManyParams, len(jobs))
		for i, j := range jobs {
			params[i].Args = j
		}
		_, err := sender.InsertManyTx(b.ctx, tx, params)
		return err
	}
	return q, nil
}

func startRiverClient(b *testbed, w workers, config river.Config) (*river.Client[pgx.Tx], error) {
	pool, err := b.newPool()
	if err != nil {
		return nil, err
	}
	if w.limit > 0 {
		config.FetchPollInterval = riverPoll
	}
	config.Queues = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: cmp.Or(w.limit, riverWorkers)}}
	config.Workers = river.NewWorkers()
	river.AddWorker(config.Workers, river.WorkFunc(func(_ context.Context, j *river.Job[job]) error {
		w.handle(j.Args)
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(pool), &config)
	if err != nil {
		return nil, err
	}
	if err := client.Start(b.ctx); err != nil {
		return nil, err
	}
	b.atClose(func() { client.Stop(b.ctx) })
	return client, nil
}

// send inserts jobs in one transaction. It returns the time at which it began to commit.
func (q *queue) send(b *testbed, jobs []job) (time.Time, error) {
	tx, err := q.pool.Begin(b.ctx)
	if err != nil {
		return time.Time{}, err
	}
	defer tx.Rollback(b.ctx)
	if err := q.insert(tx, jobs); err != nil {
		return time.Time{}, err
	}
	start := time.Now()
	return start, q.commit(b, tx, jobs)
}

// commit commits the transaction that inserted jobs, and signals the hosts.
func (q *queue) commit(b *testbed, tx pgx.Tx, jobs []job) error {
	if err := tx.Commit(b.ctx); err != nil || q.notify == nil {
		return err
	}
	if len(jobs) == 1 {
		return q.notify(jobs[0].Key)
	}
	return q.notify("") // wakes all hosts
}

// backlog returns the number of jobs that the database does not record as done.
func (q *queue) backlog(b *testbed) (int, error) {
	n, err := b.number("SELECT count(*) FROM " + q.table + " WHERE " + q.unfinished)
	return int(n), err
}

// awaitBacklog waits until the backlog is at most limit.
func (q *queue) awaitBacklog(b *testbed, limit int) error {
	for {
		if n, err := q.backlog(b); err != nil || n <= limit {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}
