package entitytest_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

var strict = entitytest.Config{Strict: true}

func TestStrictExposesAHiddenEffect(t *testing.T) {
	for part, use := range map[string]func(tx *entity.Tx[int], number int) (int, error){
		"new state": func(tx *entity.Tx[int], number int) (int, error) {
			*tx.State = number
			return 0, nil
		},
		"reply": func(_ *entity.Tx[int], number int) (int, error) { return number, nil },
		"messages": func(tx *entity.Tx[int], number int) (int, error) {
			deliver.Send(tx, "a", Mail{strings.Repeat("!", number)})
			return 0, nil
		},
		"error": func(_ *entity.Tx[int], number int) (int, error) {
			if number > 1 {
				return 0, errors.New("already charged")
			}
			return 0, nil
		},
	} {
		t.Run(part, func(t *testing.T) {
			charges := 0
			kind := jobs(func(tx *entity.Tx[int], _ int) (int, error) {
				charges++
				return use(tx, charges)
			})
			synctest.Test(t, func(t *testing.T) { entitytest.Call(entitytest.Start(t, kind), run, "a", 0) })
			charges = 0
			wantFailure(t, func(t testing.TB) { entitytest.Call(strict.Start(t, kind), run, "a", 0) },
				`job.run("a") ran twice`, "its "+part+" differed", "effect outside its transaction")
		})
	}
}

func TestStrictCommitsOneOfTwoRunsWithOneID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ids []string
		kind := jobs(func(tx *entity.Tx[[]int], _ int) (int, error) {
			ids = append(ids, tx.ID())
			*tx.State = append(*tx.State, rand.Int())
			return 0, nil
		})
		env := entitytest.Config{Strict: true, Random: []string{"job.run"}}.Start(t, kind)
		entitytest.Call(env, run, "a", 0)
		entitytest.Call(env, post, "a", 0)
		if len(ids) != 4 || ids[0] != ids[1] || ids[1] == ids[2] || ids[2] != ids[3] {
			t.Errorf("the runs had the IDs %q, want two pairs", ids)
		}
		if got := entitytest.State(env, kind, "a"); len(got) != 2 {
			t.Errorf("%d runs committed, want 2", len(got))
		}
	})
}

func TestStrictExposesAViewThatWrites(t *testing.T) {
	next := entity.View[none, int]{Kind: "counter", Name: "next"}
	kind := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.HandleView(next, func(_ context.Context, n *int, _ none) (int, error) {
			*n++
			return *n, nil
		}),
	}}
	wantFailure(t, func(t testing.TB) { entitytest.Call(strict.Start(t, kind), next, "a", none{}) }, "changed the state")
}

// Each message reads a counter that the others are changing, so two runs can see different values.
func TestStrictAcceptsReadsOfABusyEntity(t *testing.T) {
	add := entity.Method[none, none]{Kind: "counter", Name: "add"}
	get := entity.View[none, int]{Kind: "counter", Name: "get"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], _ none) (none, error) {
			*tx.State++
			return none{}, nil
		}),
		entity.HandleView(get, func(_ context.Context, n *int, _ none) (int, error) { return *n, nil }),
	}}
	readers := entity.Kind[int]{Name: "job", Handlers: []entity.Handler[int]{
		entity.Handle(run, func(ctx context.Context, tx *entity.Tx[int], _ int) (n int, err error) {
			add.Send(tx, "c", none{})
			*tx.State, err = get.Call(ctx, tx.Node(), "c", none{})
			return 0, err
		}),
		entity.Handle(post, func(_ context.Context, tx *entity.Tx[int], n int) (none, error) {
			for i := range n {
				run.Send(tx, strconv.Itoa(i), 0)
			}
			return none{}, nil
		}),
	}}
	synctest.Test(t, func(t *testing.T) {
		env := strict.Start(t, counters, readers)
		entitytest.Call(env, post, "all", 30)
		if got := entitytest.State(env, counters, "c"); got != 30 {
			t.Errorf("the count is %d, want 30", got)
		}
	})
}

type Line struct {
	Item  string
	price int
}

type Cart struct {
	Lines  map[string][]*Line
	Note   any
	Token  string `json:"-"`
	Opened time.Time
	total  int
	cache  int `cbor:"-"`
}

func TestStrictExposesALostField(t *testing.T) {
	for want, cart := range map[string]Cart{
		"field total of entitytest_test.Cart is set":                    {total: 3},
		"field price of entitytest_test.Line is set":                    {Lines: map[string][]*Line{"tea": {nil, {price: 3}}}},
		"field Token of entitytest_test.Cart is set":                    {Token: "x"},
		`job "a" does not survive dormancy: Cart.Note has the type int`: {Note: 3},
	} {
		kind := jobs(func(tx *entity.Tx[Cart], _ int) (int, error) {
			*tx.State = cart
			return 0, nil
		})
		wantFailure(t, func(t testing.TB) { entitytest.Call(strict.Start(t, kind), run, "a", 0) }, want)
	}
}

func TestStrictAcceptsWhatSurvivesAndDropsCaches(t *testing.T) {
	kind := jobs(func(tx *entity.Tx[Cart], _ int) (int, error) {
		cached := tx.State.cache
		*tx.State = Cart{Lines: map[string][]*Line{"tea": {{Item: "x"}}, "none": {}}, Note: "x", Opened: time.Now(), cache: 1}
		return cached, nil
	})
	synctest.Test(t, func(t *testing.T) {
		env := strict.Start(t, kind)
		entitytest.Call(env, run, "a", 0)
		if entitytest.Call(env, run, "a", 0) != 0 {
			t.Error("the entity stayed active between two calls")
		}
	})
}

func TestFailingMessageFailsTheTest(t *testing.T) {
	for want, fn := range map[string]func(*entity.Tx[string], int) (int, error){
		"out of stock": func(*entity.Tx[string], int) (int, error) { return 0, errors.New("out of stock") },
		"bad luck":     func(*entity.Tx[string], int) (int, error) { panic("bad luck") },
		"exceed the limit": func(tx *entity.Tx[string], _ int) (int, error) {
			*tx.State = strings.Repeat("x", entity.MaxStateSize)
			return 0, nil
		},
	} {
		for _, nodes := range []int{0, 2} {
			wantFailure(t, func(t testing.TB) {
				entitytest.Call(entitytest.Config{Nodes: nodes}.Start(t, jobs(fn)), post, "a", 0)
				t.Errorf("the test continued")
			}, `the message job.run("a") failed`, want)
		}
	}
}

func TestMessageToAnUnknownMethodFailsTheTest(t *testing.T) {
	kind := jobs(func(tx *entity.Tx[int], _ int) (int, error) {
		entity.Method[int, int]{Kind: "job", Name: "typo"}.Send(tx, "b", 0)
		return 0, nil
	})
	wantFailure(t, func(t testing.TB) { entitytest.Call(entitytest.Start(t, kind), run, "a", 0) }, `job.typo("b") failed`)
}

func TestAlarmThatKeepsItsTimeFailsTheTest(t *testing.T) {
	kind := entity.Kind[time.Time]{Name: "job", Handlers: []entity.Handler[time.Time]{
		entity.Alarm(func(at *time.Time) time.Time { return *at }, func(context.Context, *entity.Tx[time.Time]) error { return nil }),
	}}
	wantFailure(t, func(t testing.TB) {
		env := entitytest.Start(t, kind)
		entitytest.Seed(env, kind, "a", time.Now().Add(day))
		env.Advance(30 * day)
	}, `job.alarm("a") failed`, "did not change its time")
}

func TestEndlessChainFailsTheTest(t *testing.T) {
	chain := func(pause time.Duration) entity.Kind[int] {
		return jobs(func(tx *entity.Tx[int], _ int) (int, error) {
			<-time.After(pause)
			run.Send(tx, tx.Key(), 0)
			return 0, nil
		})
	}
	short := entitytest.Config{MaxRuns: 50}
	wantFailure(t, func(t testing.TB) { entitytest.Call(short.Start(t, chain(0)), run, "a", 0) },
		"more than 50", `job.run("a"), job.run("a")`, "endless chain")
	wantFailure(t, func(t testing.TB) { entitytest.Call(entitytest.Start(t, chain(30*time.Second)), post, "a", 0) },
		"not idle after 10m0s", `job.run("a")`)
}

func TestMessageThatFailsAfterTheLastStatementFailsTheTest(t *testing.T) {
	broken := jobs(func(*entity.Tx[int], int) (int, error) {
		<-time.After(time.Millisecond)
		return 0, errors.New("out of stock")
	})
	wantFailure(t, func(t testing.TB) {
		_, _ = post.Call(context.Background(), entitytest.Start(t, broken).Node(), "a", 0)
	}, "out of stock")
}

// A test that waits outside the kit would otherwise run the fake clock without end.
func TestFailureEndsAWatch(t *testing.T) {
	broken := jobs(func(*entity.Tx[int], int) (int, error) { return 0, errors.New("out of stock") })
	wantFailure(t, func(t testing.TB) {
		env := entitytest.Start(t, accounts, broken)
		for range plan.Watch(context.Background(), env.Node(), "a", none{}) {
			_, _ = post.Call(context.Background(), env.Node(), "a", 0)
		}
	}, "out of stock")
}

func TestAlarmWithoutANodeFailsTheTest(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		env := entitytest.Config{Nodes: 1}.Start(t, accounts)
		entitytest.Call(env, signUp, "a", "pro")
		env.Cluster().Kill("n1")
		env.Advance(365 * day)
	}, "not idle after", `account.alarm("a") has not been delivered`)
}

func TestMisuseFailsTheTest(t *testing.T) {
	otherType := entity.Kind[int]{Name: "account"}
	for want, misuse := range map[string]func(*entitytest.Env){
		`"inbox" was not passed to Start`: func(e *entitytest.Env) { entitytest.State(e, inboxes, "a") },
		"want a *entitytest_test.Account": func(e *entitytest.Env) { entitytest.Seed(e, otherType, "a", 1) },
		"key":                             func(e *entitytest.Env) { entitytest.Seed(e, accounts, "", Account{}) },
		"no plan":                         func(e *entitytest.Env) { entitytest.Call(e, signUp, "a", "") },
		"no alarm is scheduled":           func(e *entitytest.Env) { e.AdvanceToAlarm() },
		"negative":                        func(e *entitytest.Env) { e.Advance(-1) },
		"needs Config.Nodes":              func(e *entitytest.Env) { e.Cluster() },
	} {
		wantFailure(t, func(t testing.TB) { misuse(entitytest.Start(t, accounts)) }, want)
	}
	wantFailure(t, func(t testing.TB) { entitytest.Start(t, otherType) }, "Handlers is empty")
}
