package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Every schedule of TestSchedules also ends with one program. These have no earlier steps.
func TestSchedulesOfPrograms(t *testing.T) {
	runSchedules(t, "programs", testenv.Size[uint64](4, 150, 1000), func(s *schedule, w *world) {
		if s.deploy(w) {
			s.checkProgram()
		}
	})
}

// shutdownDelay is the default of a service that listens beyond loopback, as in a container.
const shutdownDelay = 5 * time.Second

// A trial performs a program's operation on one of two processes, while a member sends requests to their pool.
type trial struct {
	*schedule
	application
	jobs   jobLedger
	sender *observer
	target *process
	state  *instance // of the target

	ctx      context.Context // ends with the trial
	requests sync.WaitGroup

	mu        sync.Mutex
	crashedAt time.Time
	failures  []time.Time // when the failed calls began
}

// checkProgram draws a program, and checks the result and the length of its operation.
func (s *schedule) checkProgram() {
	if len(s.routing()) == 0 || s.t.Failed() {
		return
	}
	s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond})
	t := &trial{schedule: s, application: drawApplication(s.dice), sender: pick(s.dice, s.routing()...)}
	s.note("program %+v", t.application)

	relay, err := genserver.Start(t.sender.Kernel(), relayServer, serveRelay)
	s.ok("start", err)
	defer relay.Kill()
	staff := &staff{schedule: s, program: "service.Run", prefix: "p"}
	defer staff.close()
	t.hire(staff)
	t.target, t.state = t.hire(staff)

	ctx, cancel := context.WithCancel(context.Background())
	t.ctx = ctx
	t.startBackground()
	elapse(11 * time.Second) // the background work is old, and a failed restart is an outage
	t.every(30*time.Millisecond, t.request)
	elapse(500 * time.Millisecond)

	t.operate()
	cancel()
	t.requests.Wait()
	elapse(time.Second)
	t.checkRequests()
}

// hire starts a process of the program.
func (t *trial) hire(s *staff) (*process, *instance) {
	in := &instance{application: t.application, jobs: &t.jobs, relay: relayServer + "@" + t.sender.ID()}
	s.adjust = func(c *service.Config) {
		var err error
		c.Listener, err = t.Network().Host(c.Node.ID).Listen(c.Node.ID + ":80")
		t.ok("listen", err)
		in.configure(c)
	}
	p := s.hire()
	t.ok("register", p.node.Load().Pool(frontServer).Register(t.Context()))
	return p, in
}

// every calls f at intervals, each time in a new goroutine, until the trial ends.
func (t *trial) every(interval time.Duration, f func(n int)) {
	t.requests.Go(func() {
		for n := 0; pause(t.ctx, interval) == nil; n++ {
			t.requests.Go(func() { f(n) })
		}
	})
}

// cast sends a cast to a server of the target, from within its process.
func (t *trial) cast(server, event string, value any) error {
	return genserver.Cast(context.Background(), t.target.node.Load().Kernel(), server, event, value)
}

// startBackground starts the background work that the program does not start by itself.
func (t *trial) startBackground() {
	switch t.background {
	case "a poller from a request":
		t.ok("cast", t.cast(pollerServer, "poll", struct{}{}))
	case "a server that cannot restart":
		t.ok("cast", t.cast(fragileServer, "crash", struct{}{}))
	case "entities that cast":
		t.every(100*time.Millisecond, func(n int) { _, _ = touch.Call(t.ctx, t.target.node.Load(), strconv.Itoa(n%8), struct{}{}) })
	case "HTTP handlers that cast":
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
			return t.Network().Host("browser").Dial(ctx, addr)
		}
		client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		t.every(200*time.Millisecond, func(int) {
			if reply, err := client.Get("http://" + t.target.id + "/"); err == nil {
				reply.Body.Close()
			}
		})
	case "long casts by name":
		t.every(250*time.Millisecond, func(int) {
			for i := range numUploaders {
				_ = t.cast(uploader(i), "work", 3*time.Second)
			}
		})
	}
}

// request sends a cast or a call to the pool.
func (t *trial) request(n int) {
	id := t.jobs.begin()
	pool, request := t.sender.Pool(frontServer), membership.KeyCall{Key: strconv.Itoa(n), Server: frontServer, Event: "work", Value: id}
	if n%2 == 0 {
		if err := pool.Cast(context.Background(), request); err != nil {
			t.Errorf("a cast has failed: %v", err)
		}
		return
	}

	began := time.Now()
	_, err := membership.CallPool[bool](context.Background(), pool, request)
	if took := time.Since(began); took > time.Second {
		t.Errorf("a call has taken %v: %v", took, err)
	}
	if err != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.failures = append(t.failures, began)
	}
}

// crashStore crashes store while front is handling a request.
func (t *trial) crashStore() {
	t.mu.Lock()
	t.crashedAt = time.Now()
	t.mu.Unlock()
	if id := t.jobs.begin(); t.cast(frontServer, "work", id) != nil {
		t.jobs.end(id) // it has stopped already
	}
	elapse(time.Millisecond)
	_ = t.cast(storeServer, "crash", struct{}{})
}

// operate performs the operation and the crash, and ends the target.
func (t *trial) operate() {
	if t.crash == "before" {
		t.crashStore()
		elapse(2 * time.Second)
	}

	bySignal := t.operation == "SIGTERM" || t.operation == "SIGTERM with Leave"
	var untilDrain time.Duration
	if bySignal {
		untilDrain = shutdownDelay
	}
	switch t.crash {
	case "at the start":
		t.after(time.Millisecond, t.crashStore)
	case "in the drain":
		t.after(untilDrain+5*time.Millisecond, t.crashStore)
	}
	t.after(max(untilDrain-time.Millisecond, 0), t.callLate)
	if t.background == "one long function" {
		t.ok("cast", t.cast(uploader(0), "work", 22*time.Second))
	}

	if t.queuesForFragile() {
		t.ok("cast", t.cast(fragileServer, "crash", struct{}{})) // it waits for the restart
	}

	if !bySignal && !t.exitsByItself() {
		t.command()
	}
	t.stop(bySignal)
}

// queuesForFragile reports whether a message waits for a server that cannot restart.
func (t *trial) queuesForFragile() bool {
	return t.background == "a server that cannot restart" && t.seed%2 == 0
}

// waitForRestart returns the time for which an operation with the given limit waits for that server.
func (t *trial) waitForRestart(limit time.Duration) time.Duration {
	if t.queuesForFragile() {
		return limit
	}
	return 0
}

func (t *trial) after(d time.Duration, f func()) {
	t.requests.Go(func() {
		elapse(d)
		f()
	})
}

// exitsByItself reports whether the crash ends the target's service.
func (t *trial) exitsByItself() bool { return t.tree == "none" && t.crash != "never" }

// callLate makes calls that are routed to the target now, and reach their link during its drain.
func (t *trial) callLate() {
	pool := t.sender.Pool(frontServer)
	request := membership.KeyCall{Key: keyOf(pool, t.target.id), Server: uploader(1), Event: "late"}
	for i := range 40 {
		request.Value = slowToEncode{time.Duration(i) * 2 * time.Millisecond}
		late := request
		t.requests.Go(func() {
			if _, err := membership.CallPool[bool](context.Background(), pool, late); err != nil {
				t.Errorf("a call that was routed before the drain has failed: %v", err)
			}
		})
	}
}

// command drains the target, or makes it leave, as an operator.
func (t *trial) command() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node := t.target.node.Load()
	operator := membership.Operator{Kernel: node.Kernel(), Node: node.ID()}
	elapse(time.Millisecond) // after callLate

	began := time.Now()
	var err error
	if t.operation == "drain" {
		err = operator.Drain(ctx)
	} else {
		_, err = operator.Leave(ctx)
	}
	limit := 2*time.Second + map[string]time.Duration{
		"a poller from a request": 20 * time.Second, // an endless chain
		"one long function":       22 * time.Second,
		"long casts by name":      24 * time.Second, // a first round of 3 s, the limit of 20 s, and the rest of a round
		"entities that cast":      3 * time.Second,
		"HTTP handlers that cast": 3 * time.Second,
	}[t.background] + t.waitForRestart(20*time.Second)
	if took := time.Since(began); err != nil || took > limit {
		t.Errorf("the command has taken %v, want at most %v: %v", took, limit, err)
	}
	if health := node.PoolHealth(); t.operation == "drain" && health.Drain != membership.Drained {
		t.Errorf("the target is not drained: %+v", health)
	}
}

// stop ends the target's service. first reports whether no command has preceded that.
func (t *trial) stop(first bool) {
	const endless = "chain of local casts that does not end"
	loggedBefore := t.target.warnings.count(endless)
	began := time.Now()
	err := t.target.stop()
	took := time.Since(began)

	crashed := errors.Is(err, transport.ErrCrashed)
	if err != nil && !(crashed && t.exitsByItself()) {
		t.Errorf("the stop has failed: %v", err)
	}
	if n := t.state.dirty.Load(); n != 0 {
		t.Errorf("the service has ended before %d OnStop functions", n)
	}

	limit := shutdownDelay + 3*time.Second + map[string]time.Duration{
		"a poller from a request": 10*time.Second + 2*pollTime, // an endless chain costs its limit once
		"one long function":       15 * time.Second,
		"long casts by name":      24 * time.Second, // the limit once, two rounds of 3 s, and the children in turn
		"entities that cast":      3 * time.Second,
	}[t.background] + t.waitForRestart(10*time.Second)
	if took > limit {
		t.Errorf("the stop has taken %v, want at most %v", took, limit)
	}

	logged := t.target.warnings.count(endless) - loggedBefore
	switch t.background {
	case "a poller from a request":
		if logged != 1 || t.target.warnings.count("server="+pollerServer) == 0 {
			t.Errorf("the stop has not named the poller once:\n%s", &t.target.warnings)
		}
	case "one long function":
		if first && t.state.uploads.Load() != 1 {
			t.Errorf("the stop has canceled a function that fits its limits")
		}
		fallthrough
	default:
		if logged > 0 {
			t.Errorf("the stop has blamed a chain of casts:\n%s", &t.target.warnings)
		}
	}
}

// checkRequests checks that only the calls near the crash have failed, and that no supervised server has lost a message.
func (t *trial) checkRequests() {
	for _, began := range t.failures {
		if since := began.Sub(t.crashedAt); t.crashedAt.IsZero() || since.Abs() > 200*time.Millisecond {
			t.Errorf("a call has failed that began %s", describeSince(t.crashedAt, began))
		}
	}
	if lost, repeated := t.jobs.count(); lost+repeated > 0 {
		t.Errorf("%d requests have not reached their handler, and %d have reached it twice", lost, repeated)
	}
}

func describeSince(crash, began time.Time) string {
	if crash.IsZero() {
		return "without a crash"
	}
	return fmt.Sprint(began.Sub(crash), " after the crash")
}
