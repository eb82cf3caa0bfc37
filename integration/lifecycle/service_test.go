package lifecycle_test

// This file defines service.txt: a program under service.Run, by its deployment, by a stop, a drain or a leave.

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// Parts that several programs share.
var (
	saves        = jobs(10, asyncCast("front", 3*sec), call("store", 101*ms))
	subscription = uncounted(once(asyncCast("other", forever)))
	endlessChain = uncounted(loop(cast("other", 101*ms)))
	timersPoller = uncountedTick(loop(asyncCast("other", 1009*ms)))
)

// In the name of a program, "acast" and "acall" are requests that an Async function serves, ">" leads to the next
// step of a job, and "+" adds other work. A factor is the rate of a stream, relative to its server's capacity.
type program struct {
	name string
	work work
}

var programs = slices.Concat(requestPrograms, backgroundPrograms, streamPrograms, mixedPrograms)

var requestPrograms = []program{
	{"idle", all()},
	{"casts-3s", jobs(30, cast("front", 101*ms))},
	{"casts-8s", jobs(80, cast("front", 101*ms))},
	{"casts-25s", jobs(50, cast("front", 503*ms))},
	{"calls-3s", jobs(30, call("front", 101*ms))},
	{"acast-3s", jobs(10, asyncCast("front", 3*sec))},
	{"acast-8s", jobs(10, asyncCast("front", 8*sec))},
	{"acall-8s", jobs(10, asyncCall("front", 8*sec))},
	{"acast>own", jobs(10, asyncCast("front", 3*sec), cast("front", 101*ms))},
	{"acall>own", jobs(10, asyncCall("front", 3*sec), call("front", 101*ms))},
	{"acast>sibling", all(
		jobs(10, asyncCast("front", sec), call("store", 101*ms)),
		jobs(10, asyncCast("front", 4*sec), call("store", 101*ms)),
	)},
	{"acast>sibling-bare", all(
		jobs(10, asyncCast("front", sec), cast("store", 101*ms).bare()),
		jobs(10, asyncCast("front", 1700*ms), cast("store", 101*ms).bare()),
	)},
	{"acall>sibling", jobs(10, asyncCall("front", 3*sec), call("store", 101*ms))},
	{"acast>acast>sibling", jobs(10, asyncCast("front", 2*sec), asyncCast("store", 2*sec), cast("other", 101*ms))},
	{"acast>entity", all(findKey, jobs(10, asyncCast("front", 3*sec), call("entity", 11*ms)))},
	{"acall>entity", all(findKey, jobs(10, asyncCall("front", 3*sec), call("entity", 11*ms)))},
	{"acast>node", jobs(10, asyncCast("front", 3*sec), call("store", 101*ms).at("a"))},
	{"acall>node", jobs(10, asyncCall("front", 3*sec), call("store", 101*ms).at("a"))},
	{"pipeline", jobs(20, cast("front", 101*ms), cast("store", 53*ms), cast("other", 151*ms))},
	{"pipeline-of-calls", jobs(20, cast("other", 101*ms), call("store", 53*ms), cast("front", 151*ms))},
	{"chain", jobs(1, cast("front", 101*ms).times(30)...)},
	{"entity>cast", all(findKey, jobs(1, call("entity", 211*ms).fan(10), cast("front", 307*ms)))},
	{"remote-casts-8s", jobs(80, cast("front", 101*ms).at("b"))},
	{"remote-acall>sibling", jobs(10, asyncCall("front", 3*sec).at("b"), call("store", 101*ms))},
	{"bounded-acast-6s", all(bound("front", 2), jobs(12, asyncCast("front", 1009*ms)))},
	{"bounded-acast>own", all(bound("front", 2), jobs(6, asyncCast("front", 1009*ms), call("front", 101*ms)))},
	{"bounded-acast>sibling", all(bound("front", 2), jobs(6, asyncCast("front", 1009*ms), call("store", 101*ms)))},
	{"HTTP-8s>cast", jobs(10, call("HTTP", 8009*ms), cast("front", 101*ms))},
	{"HTTP-8s>acast>sibling", jobs(10, call("HTTP", 8009*ms), asyncCast("front", 3*sec), call("store", 101*ms))},
	{"onstop-3s", onStop(3 * sec)},
}

var backgroundPrograms = []program{
	{"timer", ticker(203*ms, cast("front", 0), asyncCast("store", 307*ms))},
	{"timer's-write", tick(asyncCast("front", 3*sec))},
	{"timer>pipeline", tick(cast("front", sec).fan(20), cast("store", 101*ms), cast("other", 53*ms))},
	{"timer>old-chain", all(tick(cast("front", 503*ms).times(28)...), age(11*sec))},
	{"timer>old-acast", all(tick(cast("front", 0).fan(5), asyncCast("store", 14*sec)), age(11*sec))},
	{"timer>poller", all(timersPoller, age(2*sec))},
	{"timer>old-poller", all(timersPoller, age(11*sec))},
	{"endless-chain", endlessChain},
	{"poller", uncounted(loop(asyncCast("other", 1009*ms)))},
	{"subscription", subscription},
	{"old-subscription", all(subscription, age(61*sec))},
}

var streamPrograms = []program{
	{"senders-pool", stream(pooled, 199*ms, cast("front", 101*ms))},
	{"senders-local-2x", stream(local, 51*ms, cast("front", 103*ms))},
	{"hung+senders", all(uncounted(once(cast("front", forever))), stream(local, 199*ms, cast("front", 101*ms)))},
	{"acast-3s+hung+senders", all(
		jobs(10, asyncCast("store", 3*sec)), uncounted(once(cast("front", forever))), stream(local, 199*ms, cast("front", 101*ms)),
	)},
	{"timer>acast-2x", all(timerStream("front", 101*ms, 2, asyncCast("store", 307*ms), cast("other", 103*ms)), age(2*sec))},
	{"senders-HTTP", stream(local, 199*ms, call("HTTP", 0), cast("front", 101*ms))},
	{"subscription+local-2x", all(subscription, stream(local, 51*ms, cast("front", 103*ms)))},
	{"subscription+traced-2x", all(subscription, stream(traced, 51*ms, cast("front", 103*ms)))},
	{"subscription+init-2x", all(subscription, stream(keepsInit, 51*ms, cast("front", 103*ms)))},
	{"subscription+kept-2x", all(subscription, stream(keepsCast, 51*ms, cast("front", 103*ms)))},
	{"subscription+timer-2x", all(subscription, stream(timersFunction, 51*ms, cast("front", 103*ms)))},
	{"subscription+pipeline-2x", all(subscription, stream(local, 51*ms, cast("front", 0), cast("store", 103*ms)))},
	{"subscription+3-stages-2x", all(subscription, stream(local, 51*ms, cast("front", 7*ms), cast("store", 11*ms), cast("other", 103*ms)))},
	{"subscription+reports-2x", all(
		subscription, bound("front", 2), stream(local, 251*ms, asyncCast("front", 1009*ms), cast("front", 0)),
	)},
	{"subscription+remote", all(subscription, stream(remote, 199*ms, cast("front", 101*ms)))},
	{"subscription+asenders", all(subscription, stream(local, 499*ms, asyncCast("front", 2*sec), call("store", 11*ms)))},
	{"subscription+bounded-2x", all(subscription, bound("front", 2), stream(local, 251*ms, asyncCast("front", 1009*ms)))},
	{"acast-3s+wide-bound-4x", all(
		jobs(1, asyncCast("front", 3*sec)), bound("store", 8), stream(local, 97*ms, asyncCast("store", 3001*ms)),
	)},
	{"subscription+unlisted-10x", all(subscription, unlisted("extra"), stream(local, 51*ms, cast("extra", 509*ms)))},
}

var mixedPrograms = []program{
	{"saves+calls", all(saves, jobs(3, asyncCast("front", 500*ms), call("other", 701*ms)))},
	{"saves+timers", all(saves, ticker(301*ms, cast("other", 907*ms)), ticker(401*ms, cast("other", ms)), ticker(409*ms, cast("other", ms)))},
	{"saves+local-2x", all(saves, stream(local, 51*ms, cast("store", 103*ms)))},
	{"saves+local-10x", all(saves, stream(local, 51*ms, cast("other", 509*ms)))},
	{"saves+remote-2x", all(saves, stream(remote, 51*ms, cast("other", 103*ms)))},
	{"saves+endless", all(saves, endlessChain)},
	{"saves+subscription", all(saves, subscription)},
	{"saves+old-poller", all(timersPoller, age(11*sec), saves)},
	{"saves+other-crashes", all(saves, uncounted(once(cast("other", 1013*ms).crashing())))},
	{"saves+store-crashes", all(saves, uncounted(once(asyncCast("store", 1013*ms).crashing())))},
	{"casts-3s+crash", all(jobs(10, cast("front", 101*ms)), uncounted(once(cast("front", 0).crashing())), jobs(20, cast("front", 101*ms)))},
	{"acast>own-backlog", all(
		jobs(1, asyncCast("front", 211*ms).fan(150), cast("front", 101*ms)), jobs(1, asyncCast("other", 1511*ms)),
	)},
	{"acast-8s+batches", all(jobs(1, asyncCast("other", 8*sec)), batches("store"))},
	{"onstop>casts", flush("front", directly, 480, cast("other", 10*ms))},
	{"onstop>worker>casts", flush("front", inWorker, 480, cast("other", 10*ms))},
	{"saves+onstop-1s+local-2x", all(saves, onStop(sec), stream(local, 51*ms, cast("other", 103*ms)))},
	{"acast>flooded+senders", all(
		jobs(1, asyncCast("front", 8*sec)),
		jobs(1, asyncCast("store", 503*ms), cast("other", ms)),
		uncountedStream(53*ms, cast("other", 211*ms)),
		stream(local, 199*ms, cast("store", ms)),
	)},
	{"acast-8s+onstop-3s", all(jobs(10, asyncCast("front", 8*sec)), onStop(3*sec))},
	{"casts-25s+onstop-1s", all(jobs(50, cast("front", 503*ms)), onStop(sec))},
	{"bare-backlog+acast-8s", func(w *world) {
		jobs(1, asyncCast("front", 8*sec))(w)
		for i := range time.Duration(30) {
			jobs(1, asyncCast("front", 200*ms+i*97*ms), cast("store", 301*ms).bare())(w)
		}
	}},
}

// deployments returns the deployments to which an operation applies. Only a signal makes a node use its setting Leave.
func deployments(operation string) (list []deployment) {
	rings := []string{"stays", "store"}
	if operation == "SIGTERM" {
		rings = []string{"stays", "Leave", "store"}
	}
	for _, pool := range []string{"none", "sole", "shared"} {
		for _, ring := range rings {
			// A pool's members route by their IDs, which are random with a store.
			if ring != "store" || pool != "shared" && operation != "leave" {
				list = append(list, deployment{pool, ring, false}, deployment{pool, ring, true})
			}
		}
	}
	return list
}

func TestServiceTable(t *testing.T) {
	tb := &table{
		file:  "service.txt",
		names: []string{"program", "operation", "pool", "ring", "servers"},
		results: []string{
			"time", "error", "left", "then time", "then error", "finished", "lost", "finished later", "lost later", "logged", "OnStop",
		},
	}
	for _, p := range programs {
		for _, operation := range []string{"SIGTERM", "drain", "leave"} {
			for _, d := range deployments(operation) {
				// The crash of a flat server ends the process, so a command would race with that.
				if strings.Contains(p.name, "crash") && !d.supervised && operation != "SIGTERM" {
					continue
				}

				servers := "flat"
				if d.supervised {
					servers = "tree"
				}
				tb.add(func(t *testing.T) []any { return playService(t, p, operation, d) }, p.name, operation, d.pool, d.ring, servers)
			}
		}
	}
	tb.check(t)
}

// playService returns the result of a row. A signal follows a drain or a leave at once.
func playService(t *testing.T, p program, operation string, d deployment) []any {
	w := newWorld(t, d, strings.Contains(p.name, "HTTP"))
	p.work(w)
	elapse(137 * ms)
	w.log.warned.Store(false)

	took, err := timed(func() error { return w.operate(operation) })
	result := []any{took, errorName(err), none, none, none}
	if operation != "SIGTERM" {
		left := w.lost(ofJobs)
		thenTook, thenErr := timed(w.b.stop)
		result = []any{took, errorName(err), left, thenTook, errorName(thenErr)}
	}

	// The process would exit here.
	return append(result,
		w.finished[ofJobs].Load(), w.lost(ofJobs), w.finished[ofStream].Load(), w.lost(ofStream), w.log.warned.Load(), w.cleaned.Load())
}

func (w *world) lost(tally int) int64 { return w.accepted[tally].Load() - w.finished[tally].Load() }

func (w *world) operate(operation string) error {
	if operation == "SIGTERM" {
		return w.b.stop()
	}

	ctx, cancel := context.WithTimeout(w.ctx, time.Minute) // the default of the commands
	defer cancel()
	operator := membership.Operator{Kernel: w.a.Kernel(), Node: w.b.ID(), AllowLastHost: true}
	if operation == "drain" {
		return operator.Drain(ctx)
	}
	_, err := operator.Leave(ctx)
	return err
}

func timed(f func() error) (time.Duration, error) {
	began := time.Now()
	err := f()
	return time.Since(began), err
}
