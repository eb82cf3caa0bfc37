package main

import (
	"errors"
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

var database = flag.String("database", "", "`URL` of a PostgreSQL database for TestRun to use instead of SQLite")

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("AUCTION_MAIN") != "" {
		main()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// The program runs as it is started by hand, with real processes. The machine may be busy, so
// the limit on the delay is left to TestSaleSurvivesACrash.
func TestRun(t *testing.T) {
	t.Setenv("AUCTION_MAIN", "1")
	var out strings.Builder
	err := run(t.Context(), options{postgres: *database, late: time.Minute}, &out)
	want := regexp.MustCompile(`^(n\d is process \d+\n){3}6 users .*\nkill -9 n\d, .*\nlot .*\n(lot-\d\d .*\n){12}ok: .*\n$`)
	if err != nil || !want.MatchString(out.String()) {
		t.Errorf("run: %v; printed\n%s\nwant\n%s", err, out.String(), want)
	}
}

// cluster returns the member n1, which hosts nothing, and three hosts that share a store.
func cluster(t *testing.T) (*clustertest.Cluster, *storetest.Memory) {
	t.Helper()
	c, store := clustertest.New(t, 4), storetest.NewMemory()
	for _, id := range []string{"n2", "n3", "n4"} {
		if err := hostAuction(t.Context(), c.Node(id), store); err != nil {
			t.Fatal(err)
		}
	}
	c.WaitAgree()
	return c, store
}

func TestSaleSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store := cluster(t)
		var out strings.Builder
		var killed string
		err := sell(t.Context(), &out, c.Node("n1"), store, 2*time.Second, func(id string) error {
			killed = id
			c.Kill(id)
			return nil
		})
		m := regexp.MustCompile(`(?m)^lot-03 +(n\d) +(n\d) `).FindStringSubmatch(out.String())
		if err != nil || m == nil || m[1] != killed || m[2] == killed {
			t.Errorf("sell: %v; want lot-03 to move from %s, and printed\n%s", err, killed, out.String())
		}
	})
}

func TestLotRefusesInvalidCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store := cluster(t)
		ctx, node := t.Context(), c.Node("n1")
		offer := func(when string, b Bid, want error) {
			t.Helper()
			if accepted, err := bid.Call(ctx, node, "vase", b); accepted || !errors.Is(err, want) {
				t.Errorf("bid %s = %v, %v, want false, %v", when, accepted, err, want)
			}
		}
		offer("before the opening", Bid{"a", 1}, nil)
		for _, step := range []struct {
			ends time.Time
			want error
		}{{time.Time{}, errInvalid}, {time.Now().Add(time.Minute), nil}, {time.Now().Add(time.Hour), errOpened}} {
			if _, err := open.Call(ctx, node, "vase", step.ends); !errors.Is(err, step.want) {
				t.Errorf("open until %v: %v, want %v", step.ends, err, step.want)
			}
		}
		offer("without a user", Bid{"", 1}, errInvalid)
		offer("of nothing", Bid{"a", 0}, nil)
		time.Sleep(time.Minute + time.Second)
		offer("after the end", Bid{"a", 1}, nil)
		if states, err := scan(ctx, node, lots(store), ""); err != nil || states["vase"].Closed.IsZero() {
			t.Errorf("the lots are %v, %v, want the unsold vase to be closed", states, err)
		}
	})
}

func TestCheckFindsEachFault(t *testing.T) {
	ends, best := time.Unix(100, 0), Bid{"a", 7}
	s := &sale{lots: []*record{{key: "vase", ends: ends, best: best, bids: 2}}}
	pays := func(price int) Wallet { return Wallet{map[string]int{"vase": price}} }
	once := map[string]Wallet{"a": pays(7)}
	good := Lot{Best: best, Bids: 2, Closed: ends}
	if err := s.check(map[string]Lot{"vase": good}, once, time.Second); err != nil {
		t.Errorf("a correct sale: %v", err)
	}
	for _, tt := range []struct {
		name string
		lot  Lot
		paid map[string]Wallet
	}{
		{"still open", Lot{Best: best, Bids: 2}, once},
		{"closed early", Lot{Best: best, Bids: 2, Closed: ends.Add(-1)}, once},
		{"closed late", Lot{Best: best, Bids: 2, Closed: ends.Add(time.Second + 1)}, once},
		{"bid lost", Lot{Best: best, Bids: 1, Closed: ends}, once},
		{"bid repeated", Lot{Best: best, Bids: 3, Closed: ends}, once},
		{"wrong winner", Lot{Best: Bid{"b", 7}, Bids: 2, Closed: ends}, once},
		{"not paid", good, nil},
		{"paid twice", good, map[string]Wallet{"a": pays(14)}},
		{"loser paid", good, map[string]Wallet{"a": pays(7), "b": pays(7)}},
	} {
		if s.check(map[string]Lot{"vase": tt.lot}, tt.paid, time.Second) == nil {
			t.Errorf("%s: check found no fault", tt.name)
		}
	}
}
