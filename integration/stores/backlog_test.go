package stores_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

func TestSQLiteBacklogThroughARollingRestart(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	if !testenv.Long() { // the full size also judges the elapsed time
		t.Parallel()
	}
	path := newFile(t)
	checkBacklog(t, func() entity.Store {
		store, _ := openSQLite(t, path)
		return store
	})
}

// A job is the state of the keys in checkBacklog.
type job struct {
	Done int       // messages
	Due  time.Time // of an alarm that repeats
}

var (
	floodJobs = entity.Method[int, struct{}]{Kind: "job", Name: "flood"}
	doJob     = entity.Method[struct{}, struct{}]{Kind: "job", Name: "do"}
	armJob    = entity.Method[time.Duration, struct{}]{Kind: "job", Name: "arm"}
	jobsDone  = entity.View[struct{}, int]{Kind: "job", Name: "done"}
)

// A backlogRun is a cluster that works off the backlog of the key "hot", with its measurements.
type backlogRun struct {
	t      *testing.T
	open   func() entity.Store
	cookie string
	nodes  []*membership.Cluster
	hosts  []*entity.Host

	runs, busy atomic.Int64 // of the handler of messages

	mu     sync.Mutex
	alarms int
	latest time.Duration // the greatest lateness of an alarm
}

// checkBacklog sends messages with a handler of 2 ms to one key, and replaces each of three hosts
// while they are delivered. Other keys have alarms meanwhile. Only the full size checks the times,
// so it needs a quiet machine.
func checkBacklog(t *testing.T, open func() entity.Store) {
	const hosts, alarmKeys, fullSize = 3, 20, 150_000
	messages := testenv.Size(1000, 20_000, fullSize)
	r := &backlogRun{t: t, open: open, cookie: transport.NewCookie()}
	for range hosts {
		r.addHost()
	}
	for i := range alarmKeys {
		_, err := armJob.Call(t.Context(), r.nodes[0], fmt.Sprint("alarm", i), time.Duration(i)*100*time.Millisecond)
		must(t, err)
	}

	began := time.Now()
	for range messages / entity.MaxMessages {
		_, err := floodJobs.Call(t.Context(), r.nodes[0], "sender", entity.MaxMessages)
		must(t, err)
	}
	for i := range hosts {
		r.await(func() bool { return r.runs.Load() >= int64(messages*(i+1)/(hosts+1)) })
		r.addHost()
		must(t, r.hosts[i].Drain(t.Context()))
		r.nodes[i].Close()
	}
	var done int
	r.await(func() bool {
		if r.runs.Load() >= int64(messages) {
			done, _ = jobsDone.Call(t.Context(), r.nodes[hosts], "hot", struct{}{})
		}
		return done >= messages
	})
	took := time.Since(began)

	r.mu.Lock()
	defer r.mu.Unlock()
	own := time.Duration(r.busy.Load()/r.runs.Load()) * time.Duration(messages) // without the repeated runs
	ratio := took.Seconds() / own.Seconds()
	t.Logf("%d messages took %d runs and %v, %.2fx the handlers' own %v; %d alarms were at most %v late",
		messages, r.runs.Load(), took, ratio, own, r.alarms, r.latest)
	if done != messages || r.alarms == 0 {
		t.Errorf("%d of %d messages took effect, and %d alarms ran", done, messages, r.alarms)
	}
	if messages == fullSize && (ratio > 1.3 || r.latest > 2*time.Second) {
		t.Error("want at most 1.3x, and alarms that are at most 2s late")
	}
}

func (r *backlogRun) await(done func() bool) {
	r.t.Helper()
	eventually(r.t, 15*time.Minute, func() error {
		if !done() {
			return fmt.Errorf("%d messages have run", r.runs.Load())
		}
		return nil
	})
}

func (r *backlogRun) addHost() {
	store := r.open() // first, so that it closes last
	c := membership.Config{ID: fmt.Sprint("n", len(r.nodes)+1), Addr: "127.0.0.1:0", Cookie: r.cookie}
	if len(r.nodes) > 0 {
		c.Join = []string{r.nodes[len(r.nodes)-1].Addr()}
	}
	node, err := membership.Start(r.t.Context(), c)
	must(r.t, err)
	r.t.Cleanup(func() { node.Close() })
	// The keys with alarms become dormant between them, so that the hosts must find them in the queue.
	host, err := entity.Start(r.t.Context(), node, entity.Kind[job]{Name: "job", Store: store, Idle: time.Second, Handlers: r.handlers()})
	must(r.t, err)
	r.nodes = append(r.nodes, node)
	r.hosts = append(r.hosts, host)
}

func (r *backlogRun) handlers() []entity.Handler[job] {
	type none = struct{}
	return []entity.Handler[job]{
		entity.Handle(floodJobs, func(_ context.Context, tx *entity.Tx[job], n int) (none, error) {
			for range n {
				doJob.Send(tx, "hot", none{})
			}
			return none{}, nil
		}),
		entity.Handle(doJob, func(_ context.Context, tx *entity.Tx[job], _ none) (none, error) {
			began := time.Now()
			<-time.After(2 * time.Millisecond)
			tx.State.Done++
			r.busy.Add(int64(time.Since(began)))
			r.runs.Add(1)
			return none{}, nil
		}),
		entity.Handle(armJob, func(_ context.Context, tx *entity.Tx[job], d time.Duration) (none, error) {
			tx.State.Due = time.Now().Add(d)
			return none{}, nil
		}),
		entity.HandleView(jobsDone, func(_ context.Context, j *job, _ none) (int, error) { return j.Done, nil }),
		entity.Alarm(func(j *job) time.Time { return j.Due }, func(_ context.Context, tx *entity.Tx[job]) error {
			tx.State.Due = time.Now().Add(3 * time.Second)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.alarms++
			r.latest = max(r.latest, tx.Age())
			return nil
		}),
	}
}
