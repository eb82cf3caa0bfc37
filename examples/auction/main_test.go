package main

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

var database = flag.String("database", "", "`URL` of a PostgreSQL database for TestRun to use instead of SQLite")

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("AUCTION_MAIN") != "" {
		main()
		os.Exit(0)
	}
	testenv.Main(m)
}

// The program runs as a user would start it, with real processes. The machine may be busy, so
// only TestSaleSurvivesACrash checks the limit on the delay.
func TestRun(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Setenv("AUCTION_MAIN", "1")
	var out strings.Builder
	err := run(t.Context(), options{postgres: *database, late: time.Minute}, &out)
	want := regexp.MustCompile(`^(n\d is process \d+\n){3}6 users .*\nkill -9 n\d, .*\nlot .*\n(lot-\d\d .*\n){12}ok: .*\n$`)
	if err != nil || !want.MatchString(out.String()) {
		t.Errorf("run: %v; printed\n%s\nwant\n%s", err, out.String(), want)
	}
}

func TestSaleSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Nodes: 3}.Start(t, lots(nil), wallets(nil))
		c := env.Cluster()
		bidder := c.AddClient("bidder") // hosts nothing, so it is never killed
		c.WaitAgree()
		var out strings.Builder
		var killed string
		err := sell(t.Context(), &out, bidder, env.Store(), 2*time.Second, func(id string) error {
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
