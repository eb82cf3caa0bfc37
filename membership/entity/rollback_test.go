package entity_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A deployment runs one release of a kind at a time, alternately on two nodes.
type deployment struct {
	entity.Admin
	t       *testing.T
	nodes   []*membership.Cluster
	store   entity.Store // nil in memory mode
	host    *entity.Host
	deploys int
	log     lineLog
}

// A lineLog collects lines. It is safe for concurrent use.
type lineLog struct {
	mu    sync.Mutex
	lines []string
}

func (j *lineLog) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, string(p))
	return len(p), nil
}

// take returns the lines that contain a word, and forgets all.
func (j *lineLog) take(word string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	lines := j.lines
	j.lines = nil
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, word) })
}

// withDeployment runs test on two nodes that host nothing yet.
func withDeployment(t *testing.T, m mode, test func(*testing.T, *deployment)) {
	t.Run(string(m), func(t *testing.T) {
		testenv.Bubble(t, func(t *testing.T) {
			d := &deployment{t: t}
			if m == storeMode {
				d.store = storetest.NewMemory()
			}
			d.nodes = clustertest.Config{Node: func(c *membership.Config) {
				c.Dir = ""
				c.Logger = slog.New(slog.NewTextHandler(&d.log, nil))
			}}.New(t, 2).Nodes()
			d.Admin = entity.Admin{Kernel: d.nodes[0].Kernel(), Node: d.nodes[0].ID()}
			test(t, d)
		})
	})
}

// withDeployments runs test in both modes.
func withDeployments(t *testing.T, test func(*testing.T, *deployment)) {
	withDeployment(t, memoryMode, test)
	withDeployment(t, storeMode, test)
}

// deploy replaces the running release of the kind "plan".
func deploy[S any](d *deployment, k entity.Kind[S]) {
	d.t.Helper()
	k.Name, k.Store = "plan", d.store
	h, err := entity.Start(d.t.Context(), d.nodes[d.deploys%2], k)
	d.must(err)
	d.deploys++
	d.stop()
	d.host = h
	elapse(time.Second)
}

func (d *deployment) stop() {
	d.t.Helper()
	if d.host != nil {
		d.must(d.host.Drain(d.t.Context()))
		d.host.Close()
		d.host = nil
		elapse(time.Second)
	}
}

func (d *deployment) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *deployment) rewrite() entity.Rewritten {
	d.t.Helper()
	r, err := d.Rewrite(d.t.Context(), "plan", entity.RewriteOptions{})
	d.must(err)
	return r
}

// A timetable has the time of each alarm.
type timetable [2]time.Time

type timetableEntry struct {
	Index int
	At    time.Time
}

var setTime = entity.Method[timetableEntry, int]{Kind: "plan", Name: "set"}

// timetables returns a release with n alarms, each of which calls run, and clears its time.
func timetables(n int, run func(index int) error) entity.Kind[timetable] {
	handlers := []entity.Handler[timetable]{entity.Handle(setTime, func(_ context.Context, tx *entity.Tx[timetable], e timetableEntry) (int, error) {
		tx.State[e.Index] = e.At
		return 0, nil
	})}
	for i := range n {
		handlers = append(handlers, entity.Alarm(func(s *timetable) time.Time { return s[i] }, func(_ context.Context, tx *entity.Tx[timetable]) error {
			tx.State[i] = time.Time{}
			return run(i)
		}))
	}
	return entity.Kind[timetable]{Handlers: handlers}
}

func (d *deployment) setTime(key string, index int, after time.Duration) {
	d.t.Helper()
	_, err := setTime.Call(d.t.Context(), d.nodes[0], key, timetableEntry{index, time.Now().Add(after)})
	d.must(err)
}

// alarmRuns counts the runs of each alarm of a timetable.
type alarmRuns [2]atomic.Int64

func (r *alarmRuns) count(index int) error {
	r[index].Add(1)
	return nil
}

func (r *alarmRuns) want(t *testing.T, first, second int) {
	t.Helper()
	if a, b := int(r[0].Load()), int(r[1].Load()); a != first || b != second {
		t.Errorf("the alarms ran %d and %d times, want %d and %d", a, b, first, second)
	}
}

func TestRollbackKeepsAnUndeclaredAlarm(t *testing.T) {
	for declared := range 2 {
		withDeployments(t, func(t *testing.T, d *deployment) {
			// A release with two alarms sets the second one for four keys.
			var runs alarmRuns
			deploy(d, timetables(2, runs.count))
			for _, key := range []string{"idle", "written", "set", "deleted"} {
				d.setTime(key, 1, 10*time.Second)
			}

			// Roll back to a release with no alarm, or only the first, and change three of the
			// keys.
			deploy(d, timetables(declared, runs.count))
			d.setTime("written", 0, 40*time.Second)
			d.must(d.Set(t.Context(), "plan", "set", timetable{1: time.Now()}))
			_, err := d.Delete(t.Context(), "plan", "deleted")
			d.must(err)
			elapse(41 * time.Second)
			runs.want(t, declared, 0) // the declared alarm is punctual, behind one that is due
			if lines := d.log.take("does not declare"); len(lines) != 1 {
				t.Errorf("got the warnings %q, want one", lines)
			}

			// After the next upgrade, the second alarm runs for all but the deleted key.
			deploy(d, timetables(2, runs.count))
			elapse(time.Minute)
			runs.want(t, 1, 3)
		})
	}
}

func TestRewriteSchedulesAndRetiresAlarms(t *testing.T) {
	withDeployments(t, func(t *testing.T, d *deployment) {
		// A release stores times for an alarm that it lacks. After an upgrade, a rewrite schedules
		// them.
		var runs alarmRuns
		deploy(d, timetables(1, runs.count))
		d.setTime("new", 1, 10*time.Second)
		d.setTime("retired", 1, 30*time.Second)
		deploy(d, timetables(2, runs.count))
		d.rewrite()
		elapse(10 * time.Second)
		runs.want(t, 0, 1)

		// After a rollback, a rewrite removes the one that is not yet due, so it causes no warning.
		deploy(d, timetables(1, runs.count))
		d.rewrite()
		elapse(30 * time.Second)
		if lines := d.log.take("does not declare"); len(lines) > 0 {
			t.Errorf("the alarm was not retired: %q", lines)
		}
	})
}

func TestPostponedAlarmYieldsToAnother(t *testing.T) {
	withDeployments(t, func(t *testing.T, d *deployment) {
		// On each of three keys, alarm 0 postpones its first run by a minute.
		var runs alarmRuns
		k := timetables(2, func(index int) error {
			if runs[index].Add(1) <= 3 && index == 0 {
				return entity.RetryAfter(time.Minute)
			}
			return nil
		})
		deploy(d, k)
		for _, key := range []string{"before", "same time", "after"} {
			d.setTime(key, 0, time.Second)
		}

		// Alarm 1 is due within that minute. It is set before the postponement, for the same time,
		// or afterward.
		d.setTime("before", 1, 20*time.Second)
		d.setTime("same time", 1, time.Second)
		elapse(5 * time.Second)
		d.setTime("after", 1, 15*time.Second)

		// Despite a restart, alarm 1 does not wait for alarm 0, which runs again after its minute.
		deploy(d, k)
		elapse(20 * time.Second)
		runs.want(t, 3, 3)
		elapse(40 * time.Second)
		runs.want(t, 6, 3)
	})
}

// An earlier state with Subscribed false would decode as the current type, with the opposite
// meaning. So Upgrade must see it. A later state with a zero field, which Upgrade rejects, is still
// readable.
func TestUpgradeSeesAZeroField(t *testing.T) {
	type earlier struct {
		Tags       []string
		Subscribed bool
	}
	type current struct {
		Tags  []string
		Muted bool
	}
	type later struct {
		current
		Extra int
	}
	withDeployment(t, storeMode, func(t *testing.T, d *deployment) {
		k := entity.Kind[current]{Init: func(context.Context, *entity.Entity[current]) error { return nil }}
		k.Upgrade = func(_ string, decode func(any) error) (current, error) {
			var old earlier
			err := decode(&old)
			return current{old.Tags, !old.Subscribed}, err
		}
		deploy(d, k)

		for key, state := range map[string]any{
			"muted": earlier{}, "muted in JSON": entity.JSON(`{"Tags": [], "Subscribed": false}`),
			"subscribed": earlier{Subscribed: true}, "current": current{}, "later": later{},
		} {
			d.must(d.Set(t.Context(), "plan", key, state))
		}
		if r := d.rewrite(); r.Upgraded != 3 {
			t.Errorf("got %+v, want 3 upgraded states", r)
		}

		for item, err := range (entity.Kind[current]{Name: "plan"}).Scan(t.Context(), d.nodes[0]) {
			if err != nil || item.State.Muted != strings.HasPrefix(item.Key, "muted") {
				t.Errorf("got %+v, %v", item, err)
			}
		}
	})
}

// A rollback to a release that lacks a field must not erase it.
func TestInitKindRefusesAStateWithAnUnknownField(t *testing.T) {
	type visits struct{ N int }
	type account struct{ N, Balance int }
	withDeployments(t, func(t *testing.T, d *deployment) {
		deploy(d, entity.Kind[visits]{Init: func(_ context.Context, e *entity.Entity[visits]) error {
			entity.Update(e, "visit", func(_ context.Context, v *visits, _ int) (int, error) { v.N++; return v.N, nil })
			return nil
		}})
		if err := d.Set(t.Context(), "plan", "a", account{N: 1, Balance: 7}); !errors.Is(err, entity.ErrBadState) {
			t.Errorf("a state with a balance: got %v, want ErrBadState", err)
		}

		d.must(d.Set(t.Context(), "plan", "b", account{N: 1}))
		_, err := d.Call(t.Context(), "plan", "b", "visit", 1)
		d.must(err)
	})
}

// With SharesIDs, a request ID that one of two methods has used is refused by the other. So each of
// the two IDs deposits once.
func TestSuccessorSharesRequestIDs(t *testing.T) {
	successor := entity.Method[int, int]{Kind: "account", Name: "deposit.v2", SharesIDs: deposit.Name}
	handler := entity.Handle(successor, func(_ context.Context, tx *accountTx, n int) (int, error) {
		tx.State.Balance += n
		return tx.State.Balance, nil
	})

	withBank(t, 1, storeMode, entity.Kind[account]{Handlers: []entity.Handler[account]{handler}}, func(t *testing.T, b *bank) {
		for i, step := range []struct {
			method entity.Method[int, int]
			id     string
			want   error
		}{
			{deposit, "a", nil}, {successor, "a", entity.ErrRequestID},
			{successor, "b", nil}, {successor, "b", nil}, {deposit, "b", entity.ErrRequestID},
		} {
			if _, err := step.method.CallWithID(t.Context(), b.Node("n1"), "k", step.id, 1); !errors.Is(err, step.want) {
				t.Errorf("step %d: got the error %v, want %v", i, err, step.want)
			}
		}
		b.wantBalance("k", 2)
	})
}
