package entitytest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/harness"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var errStopped = errors.New("entitytest: the test has failed")

// A referee watches the handlers of an Env, and stops the test at the first fault. It is safe for
// concurrent use.
type referee struct {
	t      testing.TB
	config Config
	abort  func() // stops the nodes

	mu           sync.Mutex
	stopped      bool                 // the referee has failed the test
	finished     bool                 // the test has ended, so t must not be used
	muted        bool                 // the nodes' logs are discarded
	running      map[handler]int      // the runs that have not returned
	lastDelivery map[string]time.Time // the start of each kind's latest message or alarm
	failures     map[string]error
	returned     map[string]bool // the IDs of the rows whose deliveries have ended with an error
	runs         int             // the messages and alarms of this step
	recent       []string        // the last of those

	// These counts tell whether a run may have read a state that changed meanwhile.
	views, updates int
}

// A handler identifies the runs of one handler on one key.
type handler struct{ kind, description string }

func newReferee(t testing.TB, c Config, abort func()) *referee {
	return &referee{
		t: t, config: c, abort: abort,
		running: make(map[handler]int), lastDelivery: make(map[string]time.Time),
		failures: make(map[string]error), returned: make(map[string]bool),
	}
}

// describe names a handler and its key. The name of an alarm is empty.
func describe(kind, name, key string) string {
	return fmt.Sprintf("%s(%q)", handlerName(kind, name), key)
}

func handlerName(kind, name string) string { return kind + "." + cmp.Or(name, "alarm") }

// failf fails the test unless the referee already has. It returns an error for the handler.
func (r *referee) failf(format string, args ...any) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stopped && !r.finished {
		r.stopped = true
		r.t.Errorf("entitytest: "+format, args...)
		go r.abort() // it waits for the caller's goroutine
	}
	return errStopped
}

// check ends the test if the referee has failed it. Only the test's goroutine may call it.
func (r *referee) check() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		r.t.FailNow()
	}
}

// finish ends the use of the test.
func (r *referee) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.finished = true
	if r.config.Strict && r.t.Failed() && !r.stopped {
		r.t.Log("entitytest: Strict ran each handler twice, so any effect outside its transaction happened twice")
	}
}

// Write logs a line of a node's log. Those that follow a fault only report the nodes' shutdown.
func (r *referee) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A test may omit the kind that receives a message; see Sent.
	lacksReceiver := bytes.Contains(line, []byte(protocol.ErrNoHost.Error()))
	if r.stopped || r.finished || r.muted || lacksReceiver {
		return len(line), nil
	}
	return r.t.Output().Write(line)
}

// mute discards the nodes' logs until unmute is called.
func (r *referee) mute() (unmute func()) {
	set := func(muted bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.muted = muted
	}
	set(true)
	return func() { set(false) }
}

// beginStep restarts the count for Config.MaxRuns.
func (r *referee) beginStep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs = 0
}

// run implements harness.Hooks.Run.
func (r *referee) run(run harness.Run) error {
	name := describe(run.Kind, run.Name, run.Key)
	if !run.Delivery && !run.View {
		r.beginStep()
	}
	if run.Delivery {
		if err := r.countDelivery(run.Kind, name); err != nil {
			return err
		}
	}
	r.noteRun(handler{run.Kind, name}, run.View, +1)
	defer r.noteRun(handler{run.Kind, name}, run.View, -1)
	if !r.config.Strict {
		return run.Real().Err
	}

	before := r.surroundings()
	began := time.Now()
	first := run.Trial()
	second := run.Real()
	random := slices.Contains(r.config.Random, handlerName(run.Kind, run.Name))
	interrupted := run.Context.Err() != nil
	if random || interrupted || r.surroundings().explainsDifference(before) {
		return second.Err
	}
	if difference := compareRuns(first, second, span{began, time.Now()}); difference != "" {
		return r.failf("%s ran twice on the same state, and %s\n"+
			"The handler has an effect outside its transaction, or depends on one. Keep its data in tx.State,\n"+
			"or make the effect idempotent with tx.ID(). If the difference is harmless, add %q to Config.Random.",
			name, difference, handlerName(run.Kind, run.Name))
	}
	return second.Err
}

// countDelivery enforces Config.MaxRuns.
func (r *referee) countDelivery(kind, name string) error {
	const shown = 4
	r.mu.Lock()
	r.runs++
	r.lastDelivery[kind] = time.Now()
	r.recent = append(r.recent[max(len(r.recent)+1-shown, 0):], name)
	exceeded, recent := r.runs > r.config.MaxRuns, slices.Clone(r.recent)
	r.mu.Unlock()
	if !exceeded {
		return nil
	}
	return r.failf("more than %d messages and alarms ran in one step, ending with %s\n"+
		"Unless they form an endless chain, raise Config.MaxRuns.", r.config.MaxRuns, strings.Join(recent, ", "))
}

// noteRun records that a handler begins, if change is 1, or returns.
func (r *referee) noteRun(h handler, view bool, change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running[h] += change
	if r.running[h] == 0 {
		delete(r.running, h)
	}
	if view {
		r.views++
	} else {
		r.updates++
	}
}

// anyRunning describes a handler that has not returned, or returns "". It ignores the given kinds.
func (r *referee) anyRunning(except map[string]bool) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for h := range r.running {
		if !except[h.kind] {
			return h.description
		}
	}
	return ""
}

// sinceDelivery returns the time since the start of a kind's latest message or alarm.
func (r *referee) sinceDelivery(kind string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.lastDelivery[kind])
}

// surroundings summarizes the other entities, which a correct handler may read outside its transaction.
type surroundings struct{ views, updates int }

func (r *referee) surroundings() surroundings {
	r.mu.Lock()
	defer r.mu.Unlock()
	return surroundings{r.views, r.updates}
}

// explainsDifference reports whether two runs since before may have seen different states of another
// entity.
func (s surroundings) explainsDifference(before surroundings) bool {
	return s.views != before.views && s.updates != before.updates
}

// checkEncoding implements harness.Hooks.Encoded.
func (r *referee) checkEncoding(kind, key string, state, decoded any) error {
	loss := findLoss(state, decoded)
	if loss == "" {
		return nil
	}
	return r.failf("the state of %s %q does not survive dormancy: %s", kind, key, loss)
}

// deliveryFailed implements harness.Hooks.Failed.
func (r *referee) deliveryFailed(m store.Message, err error) {
	name := describe(m.Kind, m.Method, m.Key)
	r.mu.Lock()
	r.failures[name] = err
	r.returned[m.ID] = true
	r.mu.Unlock()
	if _, postponed := protocol.RetryDelay(err); postponed || r.config.AllowFailures || !r.blames(err) {
		return
	}
	if request, ok := errors.AsType[*genserver.RequestError](err); ok {
		err = request.Err // without the names of the entity's server and event
	}
	if m.Method != "" {
		name = "the message " + name
	}
	_ = r.failf("%s failed: %v\nIt would be repeated until it succeeds. To test that, set Config.AllowFailures.", name, err)
}

// blames reports whether a failed delivery is a fault of the kinds. In a cluster, the test's
// crashes and partitions cause some.
func (r *referee) blames(err error) bool {
	injected := []error{
		entity.ErrUnknownOutcome, entity.ErrNoHost, membership.ErrTooFewMembers, membership.ErrOut,
		transport.ErrNodeDown, transport.ErrTimeout, transport.ErrCanceled, transport.ErrStopped, transport.ErrOverload,
	}
	return r.config.Nodes == 0 || !slices.ContainsFunc(injected, func(cause error) bool { return errors.Is(err, cause) })
}

// lastFailure returns the last error of a delivery to a handler, or nil.
func (r *referee) lastFailure(kind, name, key string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures[describe(kind, name, key)]
}

// attempted reports whether a delivery of a row has ended with an error, even one that does not count.
func (r *referee) attempted(row entity.Message) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return row.Attempts > 0 || r.returned[row.ID]
}
