package entity

import (
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
)

// jobTrials returns the comparisons of enqueued messages with River's jobs.
func jobTrials(quick bool) []trial {
	jobs, arrivals := 10_000, 9
	if quick {
		jobs, arrivals = 1000, 3
	}
	return []trial{
		slowJobsTrial(jobs/2, 1, 1),
		slowJobsTrial(jobs/2, 3, 1),
		slowJobsTrial(jobs/2, 12, 0.85),
		startTrial("local sender", arrivals, workers{hosts: 1, localSender: true}, goal{medianLatency, maxValue, 10}),
		startTrial("local sender", arrivals, workers{hosts: 3, localSender: true}, goal{medianLatency, maxValue, 10}),
		startTrial("LISTEN", arrivals, workers{hosts: 1}, goal{medianLatency, maxRatio, 3}),
		startTrial("LISTEN", arrivals, workers{hosts: 3}, goal{medianLatency, maxRatio, 3}),
		bulkTrial(jobs, 0, 1.5),
		bulkTrial(jobs, 1500*time.Microsecond, 1.5),
		noOpTrial(jobs, 1, goal{throughput, minRatio, 0.6}, goal{rowsLeft, maxValue, 0}, goal{memoryLeft, maxValue, 2}),
		noOpTrial(jobs, 12, goal{throughput, minRatio, 0.3}),
	}
}

// againstRiver returns t with the same workload for both systems.
func (t trial) againstRiver(run func(*testbed, queueStarter) (outcome, error)) trial {
	t.rival = "River"
	t.ours = func(b *testbed) (outcome, error) { return run(b, startEntityQueue) }
	t.theirs = func(b *testbed) (outcome, error) { return run(b, startRiver) }
	return t
}

func slowJobsTrial(n, hosts int, ratio float64) trial {
	const concurrency = 96
	t := trial{
		name:   fmt.Sprintf("50 ms jobs, %d at a time, hosts %d", concurrency, hosts),
		method: fmt.Sprintf("a backlog of %d jobs of 40 to 60 ms; River has a fetch cooldown of %v, and polls every %v", n, riverCooldown, riverPoll),
		goals:  []goal{{throughput, minRatio, ratio}, {rowsRead, maxValue, 6}, {metric: statementsSent}, {metric: totalTime}},
	}
	// Jobs of equal length would end together, and so form ideal batches.
	sleep := func(j job) { time.Sleep(time.Duration(40+j.Index*8%21) * time.Millisecond) }
	return t.againstRiver(func(b *testbed, start queueStarter) (outcome, error) {
		return timeBacklog(b, start, workers{hosts: hosts, limit: concurrency / hosts, handle: sleep}, warmUpJobs*hosts, n)
	})
}

func noOpTrial(n, hosts int, goals ...goal) trial {
	t := trial{
		name:   fmt.Sprintf("no-op jobs, hosts %d", hosts),
		method: fmt.Sprintf("a backlog of %d jobs with distinct keys, after an equal one as a warm-up; River has a fetch cooldown of %v, and %d workers per host", n, riverCooldown, riverWorkers),
		goals:  append(goals, goal{metric: statementsSent}, goal{metric: totalTime}),
	}
	return t.againstRiver(func(b *testbed, start queueStarter) (outcome, error) {
		// Only a full backlog fills the pools. After a few jobs, the sample would partly measure connecting.
		return timeBacklog(b, start, workers{hosts: hosts, handle: func(job) {}}, n, n)
	})
}

func startTrial(sender string, n int, w workers, g goal) trial {
	t := trial{
		name:   fmt.Sprintf("start of a job, %s, hosts %d", sender, w.hosts),
		method: fmt.Sprintf("from sending COMMIT until the handler runs, for %d jobs on idle hosts", n),
		goals:  []goal{g},
	}
	w.handle = func(job) {}
	return t.againstRiver(func(b *testbed, start queueStarter) (outcome, error) { return timeStarts(b, start, w, n) })
}

func bulkTrial(n int, delay time.Duration, ratio float64) trial {
	t := trial{
		name:   fmt.Sprintf("%d jobs in one transaction, %g ms delay", n, delay.Seconds()*1000),
		method: "EnqueueMany against InsertManyTx, which also returns the jobs; River's InsertManyFastTx is not compared",
		goals:  []goal{{throughput, minRatio, ratio}, {metric: walWritten}, {metric: totalTime}},
	}
	return t.againstRiver(func(b *testbed, start queueStarter) (outcome, error) {
		b.delay = delay
		return timeBulk(b, start, n)
	})
}

// timeBulk measures a transaction that enqueues n jobs, while no host runs.
func timeBulk(b *testbed, start queueStarter, n int) (outcome, error) {
	q, err := start(b, workers{})
	if err != nil {
		return nil, err
	}
	jobs := newJobs(n + warmUpJobs)
	if _, err := q.send(b, jobs[n:]); err != nil {
		return nil, err
	}
	got, err := b.measure(n, func() error {
		_, err := q.send(b, jobs[:n])
		return err
	})
	if err != nil {
		return nil, err
	}
	stored, err := q.backlog(b)
	if err == nil && stored != len(jobs) {
		err = fmt.Errorf("%s holds %d jobs, want %d", q.table, stored, len(jobs))
	}
	return got, err
}

// timeStarts measures the latency of n jobs that arrive one at a time.
func timeStarts(b *testbed, start queueStarter, w workers, n int) (outcome, error) {
	q, err := startWarm(b, start, w, warmUpJobs*w.hosts, n)
	if err != nil {
		return nil, err
	}
	var latencies measure.Series
	for _, j := range q.jobs {
		// The hosts become idle again, and the commits fall into all phases of a poll.
		time.Sleep(time.Second + time.Duration(j.Index)*57*time.Millisecond)
		committed, err := q.send(b, []job{j})
		if err != nil {
			return nil, err
		}
		ran, err := q.awaitRuns(b, 1)
		if err != nil {
			return nil, err
		}
		latencies.Samples = append(latencies.Samples, float64(ran.Sub(committed)))
	}
	return outcome{medianLatency: latencies.Median()}, nil
}

// timeBacklog measures n jobs that are committed at once, from that commit until they are done.
func timeBacklog(b *testbed, start queueStarter, w workers, warmUp, n int) (outcome, error) {
	q, err := startWarm(b, start, w, warmUp, n)
	if err != nil {
		return nil, err
	}
	before, err := q.footprint(b)
	if err != nil {
		return nil, err
	}
	tx, err := q.pool.Begin(b.ctx)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback(b.ctx)
	if err := q.insert(tx, q.jobs); err != nil {
		return nil, err
	}
	// A sample ends before autovacuum would update the planner's statistics.
	if _, err := tx.Exec(b.ctx, "ANALYZE "+q.table); err != nil {
		return nil, err
	}
	var elapsed time.Duration
	got, err := b.measure(n, func() error {
		committed := time.Now()
		if err := q.commit(b, tx, q.jobs); err != nil {
			return err
		}
		if _, err := q.awaitRuns(b, n); err != nil {
			return err
		}
		// A client of River records fewer than 100 completions only after a timer. That wait
		// would not limit a sustained rate, so the last jobs count only for the costs.
		if err := q.awaitBacklog(b, 100*w.hosts); err != nil {
			return err
		}
		elapsed = time.Since(committed)
		return q.awaitBacklog(b, 0)
	})
	if err != nil {
		return nil, err
	}
	got[throughput] = float64(n) / elapsed.Seconds()
	after, err := q.footprint(b)
	for m := range after {
		got[m] = (after[m] - before[m]) / float64(n)
	}
	return got, err
}

// warmUpJobs is the number of jobs per host that open connections and prepare statements.
const warmUpJobs = 20

// newJobs returns n jobs with distinct keys.
func newJobs(n int) []job {
	jobs := make([]job, n)
	for i, key := range keysWhere(n, func(string) bool { return true }) {
		jobs[i] = job{i, key}
	}
	return jobs
}

// A warmQueue is a queue that has run some jobs, with the jobs to be measured.
type warmQueue struct {
	*queue
	jobs []job
	runs chan time.Time // receives the end of each job's first run
}

func startWarm(b *testbed, start queueStarter, w workers, warmUp, n int) (q warmQueue, err error) {
	all := newJobs(n + warmUp)
	runs := make(chan time.Time, len(all))
	first := make([]sync.Once, len(all)) // a handler may run again
	handle := w.handle
	w.handle = func(j job) {
		handle(j)
		first[j.Index].Do(func() { runs <- time.Now() })
	}
	q = warmQueue{jobs: all[:n], runs: runs}
	if q.queue, err = start(b, w); err != nil {
		return q, err
	}
	if _, err := q.send(b, all[n:]); err != nil {
		return q, err
	}
	_, err = q.awaitRuns(b, len(all)-n)
	return q, err
}

// awaitRuns waits until n more jobs have run, and returns the time of the last.
func (q warmQueue) awaitRuns(b *testbed, n int) (last time.Time, err error) {
	for i := range n {
		select {
		case last = <-q.runs:
		case <-b.ctx.Done():
			return last, fmt.Errorf("%d jobs of %s ran, want %d", i, q.table, n)
		}
	}
	return last, nil
}

// footprint waits until all jobs are done, and returns the stored rows and the memory of this process.
func (q warmQueue) footprint(b *testbed) (outcome, error) {
	if err := q.awaitBacklog(b, 0); err != nil {
		return nil, err
	}
	rows, err := b.number("SELECT count(*) FROM " + q.remains)
	return outcome{rowsLeft: rows, memoryLeft: float64(measure.Heap()+measure.Stacks()) / 1000}, err
}
