package scenario_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Every schedule of TestSchedules ends with one workload. These have no earlier steps, and so cost little.
func TestSchedulesOfWorkloads(t *testing.T) {
	runSchedules(t, "workloads", testenv.Size[uint64](4, 150, 1000), func(s *schedule, w *world) {
		if !s.deploy(w) {
			return
		}
		if web := s.latest["web"]; !converges(web.Cluster, settlesIn) { // a name may lag
			web.errorf("it has not found the cluster")
		}
		s.checkWorkload()
	})
}

// A sender sends the jobs of a workload.
type sender struct {
	*observer
	sends    string        // "calls", "casts" or "both"
	deadline time.Duration // of each request; 0 for none
}

// checkWorkload draws a workload, and checks that graceful stops of its workers fail no call and lose no job.
func (s *schedule) checkWorkload() {
	if len(s.routing()) == 0 || s.t.Failed() {
		return
	}
	staff := &staff{schedule: s, workload: drawWorkload(s.dice), store: storetest.NewMemory(), prefix: "w"}
	defer staff.close()
	s.note("workload %+v", staff.workload)
	s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond, Buffer: staff.buffer})

	size := map[string][2]int{"one": {3, 1}, "half": {4, 2}, "the last": {1, 1}, "all": {3, 3}}[staff.stopping]
	for range size[0] {
		staff.hire()
	}
	elapse(3 * time.Second)
	leaving, staying := staff.all[:size[1]], staff.all[size[1]:]
	senders := []sender{staff.drawSender(leaving[0]), staff.drawSender(leaving[0])}

	staff.stopUnderLoad(senders, leaving)
	staff.checkJobs(senders, slices.Concat(staying, staff.all[size[0]:]))
	staff.checkSilentWorker()
}

// drawSender selects a client, any member, or a member that has no link to p.
func (s *staff) drawSender(p *process) sender {
	role := pick(s.dice, "client", "member", "non-neighbor")
	candidates := s.routing()
	switch role {
	case "client":
		candidates = []*observer{s.latest["web"]}
	case "non-neighbor":
		if unlinked := slices.DeleteFunc(s.routing(), func(o *observer) bool { return o.isLinkedTo(p.id) }); len(unlinked) > 0 {
			candidates = unlinked
		}
	}

	drawn := sender{pick(s.dice, candidates...), pick(s.dice, "calls", "casts", "both"), pick(s.dice, 0, time.Minute)}
	if s.backlog > 3*time.Second && drawn.sends != "casts" {
		drawn.deadline = time.Minute // a call timeout is too short for the mailbox
	}
	s.note("%s %s sends %s with the deadline %v", role, drawn.config.ID, drawn.sends, drawn.deadline)
	return drawn
}

func (o *observer) isLinkedTo(id string) bool {
	p, _ := o.Kernel().Peer(id)
	return p.Connected
}

// send sends one job, as a call if the sender makes calls and call is set, or if it makes only calls.
func (s *staff) send(from sender, key string, takes time.Duration, call bool) {
	ctx := context.Background()
	if from.deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, from.deadline)
		defer cancel()
	}
	j := newJob(s.jobs.begin(), takes, s.request)
	request, pool := j.to(firstStage), from.Pool(firstStage)
	request.Key = cmp.Or(key, request.Key)

	if from.sends == "casts" || from.sends == "both" && !call {
		if err := pool.Cast(ctx, request); err != nil {
			from.errorf("a planned operation has failed a cast: %v", err)
		}
		return
	}
	if reply, err := membership.CallPool[[]byte](ctx, pool, request); err != nil || len(reply) != s.reply {
		from.errorf("a planned operation has failed a call: %d bytes, %v", len(reply), err)
	}
}

// stopUnderLoad stops processes while they have work, and more arrives. It replaces them if they are the last.
func (s *staff) stopUnderLoad(senders []sender, leaving []*process) {
	var requests sync.WaitGroup
	defer requests.Wait()

	// The bytes of a run are bounded, because they dominate its cost.
	count := min(max((2<<20)/max(s.request, s.reply), 2), 20)
	key := keyOf(senders[0].Pool(firstStage), leaving[0].id)
	for i := range count {
		takes := max(s.backlog/time.Duration(count), 20*time.Millisecond)
		if s.handler == "Async" {
			// The functions run concurrently, and each must fit into the limit of Stop.
			takes = min(max(s.backlog, takes), 4*time.Second)
		}
		requests.Go(func() { s.send(senders[i%2], key, takes, i%4 < 2) })
	}
	lead := pick(s.dice, 0, 10*time.Millisecond, 400*time.Millisecond)
	if s.emptiesPools() {
		lead = 400 * time.Millisecond // so that a request without a deadline has reached its member
	}

	// The others arrive before, during and after the stop. An empty pool outlasts the default deadline.
	for i := range count {
		from, delay := senders[i%2], time.Duration(s.dice.Int64N(int64(pick(s.dice, lead+50*time.Millisecond, s.backlog+time.Second))))
		if s.emptiesPools() && from.deadline == 0 {
			delay = 0
		}
		requests.Go(func() {
			elapse(delay)
			s.send(from, "", time.Millisecond, i%4 < 2)
		})
	}

	elapse(lead)
	if s.operator {
		s.drain(leaving...)
	}
	s.dismiss(leaving...)
	if s.emptiesPools() {
		s.hire()
	}
}

// keyOf returns a key that a member owns in a pool, or "" if it owns none.
func keyOf(p *membership.Pool, id string) string {
	for i := range 10_000 {
		if owner, _ := p.Ring().Owner(fmt.Sprint(i)); owner == id {
			return fmt.Sprint(i)
		}
	}
	return ""
}

// checkJobs stops the remaining processes in turn, and checks that every job has ended once.
func (s *staff) checkJobs(senders []sender, remaining []*process) {
	elapse(3 * time.Second)
	if s.onward == "a batch of casts in OnStop" {
		s.hire() // it receives the last batches
		elapse(time.Second)
	}
	for _, p := range remaining {
		s.dismiss(p)
	}
	elapse(time.Second)

	if lost, repeated := s.jobs.count(); lost+repeated > 0 {
		s.Errorf("planned operations have lost %d jobs, and repeated %d", lost, repeated)
	}
	for _, from := range senders {
		if n := from.reportedFor(firstStage); n > 0 {
			from.errorf("it has reported %d casts as lost", n)
		}
	}
	s.dismiss(s.all...)
}

// checkSilentWorker checks that a sender which only casts notices a worker that is paused or cut off.
func (s *staff) checkSilentWorker() {
	if s.t.Failed() {
		return
	}
	s.workload = workload{program: "service.Run", handler: "plain", onward: "nothing", request: pick(s.dice, jobHeader, 30<<10)}
	silent, other := s.hire(), s.hire()
	elapse(40 * time.Second) // idle links close
	from := s.drawSender(silent)
	from.sends = "casts"
	key, fault := keyOf(from.Pool(firstStage), silent.id), pick(s.dice, "paused", "cut off")
	s.note("%s is %s", silent.id, fault)
	s.send(from, key, 0, false)
	elapse(time.Second)

	if fault == "paused" {
		s.Network().Freeze(silent.id)
	} else {
		s.Network().Cut(from.config.ID, silent.id)
	}
	const casts, pause = 100, 250 * time.Millisecond
	for i := 0; i < casts && !s.t.Failed(); i++ {
		began := time.Now()
		s.send(from, key, 0, false)
		if took := time.Since(began); took > 10*time.Second {
			from.errorf("a cast has waited for %v", took)
		}
		elapse(pause)
	}

	lost, repeated := s.jobs.count()
	if reported := from.reportedFor(firstStage); lost > reported || lost > int(10*time.Second/pause) || repeated > 0 {
		from.errorf("of %d casts, %d were lost, %d reported and %d repeated", casts, lost, reported, repeated)
	}
	s.Network().Thaw(silent.id)
	s.Network().Heal(transporttest.Any, transporttest.Any)
	s.dismiss(other)
}
