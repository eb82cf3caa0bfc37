package entity_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// This file holds the second kind of the schedules, whose handlers call a slow and limited service, and then
// read another entity.

const (
	jobCount    = 40
	serviceRate = 4                // the requests that the service accepts in each second
	longWork    = 70 * time.Second // longer than every default limit, and than all changes of a schedule
	mediumWork  = 6 * time.Second  // longer than a call may delay a move
)

var (
	startJobs = entity.Method[struct{}, struct{}]{Kind: "job", Name: "start"}
	runJob    = entity.Method[time.Duration, struct{}]{Kind: "job", Name: "run"}
	readJob   = entity.View[struct{}, int]{Kind: "job", Name: "read"}
)

// jobs holds the settings of the kind, and the records of its service.
type jobs struct {
	limit int     // Kind.MaxDeliveries
	rate  float64 // Kind.MaxRate, which may exceed that of the service

	mu        sync.Mutex
	perSecond map[int64]int // the requests, including those refused
	accepted  int
	divided   map[int64]bool // the seconds in which a request came while a host was cut off
}

// newJobs returns nil for the variants that do not run the kind.
func newJobs(v variant, seed uint64) *jobs {
	if v.model == initModel || v.mode == rolloutMode {
		return nil
	}
	r := rand.New(rand.NewPCG(seed, 1))
	return &jobs{
		limit:     2 + r.IntN(2),
		rate:      []float64{serviceRate, 2 * serviceRate}[r.IntN(2)],
		perSecond: make(map[int64]int),
		divided:   make(map[int64]bool),
	}
}

// request reports whether the service accepts a request now.
func (j *jobs) request(duringOutage bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	second := time.Now().Unix()
	j.perSecond[second]++
	if duringOutage {
		j.divided[second] = true
	}
	if j.perSecond[second] > serviceRate {
		return false
	}
	j.accepted++
	return true
}

// jobKind returns the kind for one process.
func (s *schedule) jobKind(host string, store entity.Store) entity.Kind[int] {
	running := make(chan struct{}, s.jobs.limit)
	run := func(ctx context.Context, tx *entity.Tx[int], work time.Duration) (struct{}, error) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		default:
			s.errorf("%s runs more than %d jobs", host, s.jobs.limit)
		}
		if tx.Attempt() != 1 && !s.faulty {
			s.errorf("%s, which has never failed, runs as attempt %d", tx.Key(), tx.Attempt())
		}
		duringOutage := s.outages.Load()%2 == 1
		if !s.jobs.request(duringOutage) {
			s.count("refused-jobs")
			return struct{}{}, entity.RetryAfter(time.Second)
		}
		*tx.State++
		if err := spend(ctx, work); err != nil {
			return struct{}{}, err
		}
		_, err := readJob.Call(ctx, tx.Node(), "sender", struct{}{})
		return struct{}{}, err
	}
	return entity.Kind[int]{
		Name: "job", Store: store,
		MaxDeliveries: s.jobs.limit, MaxRate: s.jobs.rate, Timeout: 2 * longWork,
		Handlers: []entity.Handler[int]{
			counted(s.runs, startJobs, s.sendJobs),
			counted(s.runs, runJob, run),
			entity.HandleView(readJob, func(_ context.Context, commits *int, _ struct{}) (int, error) { return *commits, nil }),
		},
	}
}

func (s *schedule) sendJobs(_ context.Context, tx *entity.Tx[int], _ struct{}) (struct{}, error) {
	for i := range jobCount {
		work := 100 * time.Millisecond
		switch {
		case i == 0 && s.hasLongJob:
			work = longWork
		case i%20 == 1:
			work = mediumWork
		}
		runJob.Send(tx, fmt.Sprint("job", i), work)
	}
	return struct{}{}, nil
}

// startJobs sends the jobs. It returns a function that checks their effects, their time and their runs.
func (s *schedule) startJobs() (check func()) {
	if s.jobs == nil {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	if _, err := startJobs.Call(ctx, s.client, "sender", struct{}{}); err != nil {
		s.errorf("cannot start the jobs: %v", err)
	}
	return func() {
		// Even if the changes have left no time for them, one host can do all jobs in this time.
		work := jobCount/serviceRate*time.Second + 2*mediumWork
		if s.hasLongJob {
			work += longWork
		}
		ctx, cancel := context.WithTimeout(s.t.Context(), work+s.guarantees().lateness)
		defer cancel()
		for i := range jobCount {
			s.awaitJob(ctx, fmt.Sprint("job", i))
		}
		s.checkService()
	}
}

func (s *schedule) awaitJob(ctx context.Context, key string) {
	for ; ; elapse(250 * time.Millisecond) {
		commits, err := readJob.Call(ctx, s.client, key, struct{}{})
		if commits == 1 {
			return
		}
		if commits > 1 || ctx.Err() != nil {
			s.errorf("%s has committed %d times, want once; the last read returned %v", key, commits, err)
			return
		}
	}
}

func (s *schedule) checkService() {
	j := s.jobs
	j.mu.Lock()
	defer j.mu.Unlock()
	// A commit that conflicts after a move, or fails, repeats its run.
	maxRuns := jobCount + scheduleChanges
	// While placements differ, each host may use more than its share.
	maxRate := 2*int(j.rate) + scheduleMaxHosts
	if s.faulty {
		maxRuns = 2 * jobCount
	}
	if j.accepted > maxRuns {
		s.errorf("%d jobs took %d runs, want at most %d", jobCount, j.accepted, maxRuns)
	}
	requests, excess := 0, 0
	for second, n := range j.perSecond {
		allowed := int(j.rate)
		if j.divided[second] { // each side of a partition uses the whole rate
			allowed *= 2
		}
		requests += n
		excess += max(n-allowed, 0)
		if n > maxRate {
			s.errorf("the service got %d requests in a second at a MaxRate of %v", n, j.rate)
		}
	}
	if excess > jobCount/2 {
		s.errorf("the service got %d requests more than a MaxRate of %v allows", excess, j.rate)
	}
	if refused := requests - j.accepted; refused > 2*jobCount {
		s.errorf("the service refused %d requests at a MaxRate of %v", refused, j.rate)
	}
}
