package main

import (
	"context"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// The exports hold the fixtures that integration/stores/fixtures_test.go describes. Commit 1885cef has written
// export2 with --all, and commit 83e06f4 export3 with --all --pending. Never regenerate them: a new format gets a
// new directory.
func TestExportsOfEarlierFormatsImport(t *testing.T) {
	for _, dir := range []string{"export2", "export3"} {
		t.Run(dir, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				elapse(time.Until(time.Date(2029, 1, 1, 0, 0, 0, 0, time.UTC))) // the postponed deposit is due
				n, store := node(t, "a"), storetest.NewMemory()
				kinds := []entity.Kind[savings]{savingsKind("savings", store), savingsKind("paused", store)}
				for _, kind := range kinds {
					testenv.Must(kind.Start(t.Context(), n))
				}
				script(t, n, cli.ExitOK, "entity import --all testdata/"+dir+"/export.ndjson", "5 written")
				elapse(time.Minute)

				want := map[string]int{"plain\xff": 7, "late": 101, "later": 2, "repeated": 40, "waiting": 4}
				if dir == "export3" {
					want["receiver"], want["postponed"], want["waiting"] = 5, 6, 13
					checkPendingWork(t, n)
				}
				got := make(map[string]int)
				for _, kind := range kinds {
					for item, err := range kind.Scan(t.Context(), n) {
						got[item.Key] = testenv.Must(item, err).State.Balance
					}
				}
				if !maps.Equal(got, want) {
					t.Errorf("got the balances %v, want %v", got, want)
				}
			})
		})
	}
}

// checkPendingWork checks the request IDs and the delayed message of export3, and runs its parked message.
func checkPendingWork(t *testing.T, n *membership.Cluster) {
	deposit := entity.Method[int, int]{Kind: "savings", Name: "deposit"}
	for i := 1; i <= 40; i++ {
		if got, err := deposit.CallWithID(t.Context(), n, "repeated", strconv.Itoa(i), 1); got != i || err != nil {
			t.Errorf("request %d got the reply %d, %v, want %[1]d", i, got, err)
		}
	}
	admin := entity.Admin{Kernel: n.Kernel(), Node: n.ID()}
	delayed, err := admin.Delayed(t.Context(), "savings", 10)
	if err != nil || len(delayed) != 1 || delayed[0].Key != "delayed" || delayed[0].Created.UTC().Year() != 2200 {
		t.Errorf("Delayed = %+v, %v, want one message in the year 2200", delayed, err)
	}
	if parked, err := admin.RetryAll(t.Context(), "savings"); parked != 1 || err != nil {
		t.Errorf("RetryAll = %d, %v, want the parked deposit", parked, err)
	}
	elapse(time.Minute)
}

type savings struct {
	Balance int
	Due     time.Time
}

func savingsKind(name string, store entity.Store) entity.Kind[savings] {
	const century = 100 * 365 * 24 * time.Hour
	return entity.Kind[savings]{Name: name, Store: store, KeepRequests: century, Handlers: []entity.Handler[savings]{
		entity.Handle(entity.Method[int, int]{Kind: name, Name: "deposit"}, func(_ context.Context, tx *entity.Tx[savings], n int) (int, error) {
			tx.State.Balance += n
			return tx.State.Balance, nil
		}),
		entity.Alarm(func(s *savings) time.Time { return s.Due }, func(_ context.Context, tx *entity.Tx[savings]) error {
			*tx.State = savings{Balance: tx.State.Balance + 100}
			return nil
		}),
	}}
}
