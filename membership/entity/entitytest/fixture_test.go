package entitytest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

const day = 24 * time.Hour

type none = struct{}

// An Account has a plan that is billed daily until its trial ends.
type Account struct {
	Plan      string
	TrialEnds time.Time
	NextBill  time.Time
	Billed    []time.Time
}

type Mail struct{ Subject string }

var (
	signUp  = entity.Method[string, none]{Kind: "account", Name: "sign-up"}
	cancel  = entity.Method[none, none]{Kind: "account", Name: "cancel"}
	plan    = entity.View[none, string]{Kind: "account", Name: "plan"}
	deliver = entity.Method[Mail, none]{Kind: "inbox", Name: "deliver"}
)

var accounts = entity.Kind[Account]{Name: "account", Handlers: []entity.Handler[Account]{
	entity.Handle(signUp, func(_ context.Context, tx *entity.Tx[Account], plan string) (none, error) {
		deliver.Send(tx, tx.Key(), Mail{"welcome"})
		if plan == "" {
			return none{}, errors.New("no plan")
		}
		*tx.State = Account{Plan: plan, TrialEnds: time.Now().Add(30 * day)}
		return none{}, nil
	}),
	entity.Handle(cancel, func(_ context.Context, tx *entity.Tx[Account], _ none) (none, error) {
		tx.Delete()
		return none{}, nil
	}),
	entity.HandleView(plan, func(_ context.Context, a *Account, _ none) (string, error) { return a.Plan, nil }),
	entity.Alarm(func(a *Account) time.Time { return a.TrialEnds }, func(_ context.Context, tx *entity.Tx[Account]) error {
		tx.State.Plan = "free"
		tx.State.TrialEnds = time.Time{}
		deliver.Send(tx, tx.Key(), Mail{"trial over"})
		return nil
	}),
	entity.Alarm(func(a *Account) time.Time { return a.NextBill }, func(_ context.Context, tx *entity.Tx[Account]) error {
		tx.State.Billed = append(tx.State.Billed, time.Now())
		tx.State.NextBill = tx.State.NextBill.Add(day)
		return nil
	}),
}}

var inboxes = entity.Kind[[]string]{Name: "inbox", Handlers: []entity.Handler[[]string]{
	entity.Handle(deliver, func(_ context.Context, tx *entity.Tx[[]string], m Mail) (none, error) {
		*tx.State = append(*tx.State, m.Subject)
		return none{}, nil
	}),
}}

var (
	run  = entity.Method[int, int]{Kind: "job", Name: "run"}
	post = entity.Method[int, none]{Kind: "job", Name: "post"} // sends run to the same key
)

// jobs returns a kind whose method run calls fn.
func jobs[S any](fn func(tx *entity.Tx[S], n int) (int, error)) entity.Kind[S] {
	return entity.Kind[S]{Name: "job", Handlers: []entity.Handler[S]{
		entity.Handle(run, func(_ context.Context, tx *entity.Tx[S], n int) (int, error) { return fn(tx, n) }),
		entity.Handle(post, func(_ context.Context, tx *entity.Tx[S], n int) (none, error) {
			run.Send(tx, tx.Key(), n)
			return none{}, nil
		}),
	}}
}

// A spy is a test that records its failure instead of reporting it.
type spy struct {
	testing.TB
	mu       sync.Mutex
	failures []string
	cleanups []func()
}

func (s *spy) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *spy) Failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.failures) > 0
}

func (s *spy) Errorf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, fmt.Sprintf(format, args...))
}

func (s *spy) Fatalf(format string, args ...any) {
	s.Errorf(format, args...)
	s.FailNow()
}

func (s *spy) Fatal(args ...any) { s.Fatalf("%s", fmt.Sprint(args...)) }
func (s *spy) FailNow()          { runtime.Goexit() }
func (s *spy) Output() io.Writer { return io.Discard }

// wantFailure checks that test ends with one failure, which contains each of the phrases.
func wantFailure(t *testing.T, test func(t testing.TB), phrases ...string) {
	t.Helper()
	s := new(spy)
	synctest.Test(t, func(t *testing.T) {
		s.TB = t
		var wg sync.WaitGroup
		wg.Go(func() { test(s) })
		wg.Wait()
		for _, cleanup := range slices.Backward(s.cleanups) {
			wg.Go(cleanup) // it may call FailNow too
			wg.Wait()
		}
	})
	if len(s.failures) != 1 {
		t.Fatalf("got the failures %q, want one", s.failures)
	}
	t.Log(s.failures[0])
	for _, phrase := range phrases {
		if !strings.Contains(s.failures[0], phrase) {
			t.Errorf("the failure lacks %q", phrase)
		}
	}
}
