package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
)

// The running instances learn of a newcomer only at their next heartbeat, and never of one that has stopped by then.
func TestWatchShowsTheUpdatesOfASeparatedNewcomer(t *testing.T) {
	total := entity.View[struct{}, int]{Kind: "x", Name: "total"}
	read := entity.HandleView(total, func(_ context.Context, n *int, _ struct{}) (int, error) { return *n, nil })
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				kind := storedCounter("x", f.db)
				kind.Handlers = append(kind.Handlers, read)
				f.change = func(c *service.Config) { c.Kinds = []service.Kind{service.Host(kind)} }
				f.start(replicas)
				f.settle(20 * time.Second)

				shown := make([]atomic.Int64, replicas)
				for i, r := range f.live {
					go func() {
						for n := range total.Watch(f.Context(), r.Node(), "k", struct{}{}) {
							shown[i].Store(int64(n))
						}
					}()
				}

				for round := range 6 {
					f.pass(11300 * time.Millisecond) // the instances forget the last newcomer, and their timers shift
					newcomer := f.launch(func(c *service.Config) { c.NoNetwork = true })
					want, err := add("x").Call(f.Context(), newcomer.Node(), "k", 1)
					f.must(err)
					if round%2 == 0 {
						go newcomer.Close()
					}

					f.pass(2 * time.Second)
					for i := range shown {
						if got := shown[i].Load(); got != int64(want) {
							f.Errorf("watch %d shows %d after 2 s, want %d", i, got, want)
						}
					}
					f.stop(newcomer)
				}
			})
		})
	}
}

func TestGetWithoutANetworkAsksForAStore(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.change = func(c *service.Config) { c.NoNetwork = true }
		web, worker := f.startWith("account"), f.startWith("mail")
		_, err := add("mail").Call(f.Context(), worker.Node(), "k", 7)
		f.must(err)

		mail := entity.Kind[int]{Name: "mail"}
		_, err = mail.Get(f.Context(), web.Node(), "k")
		if !errors.Is(err, entity.ErrNoHost) || !strings.Contains(err.Error(), "Kind.Store") {
			f.Errorf("got %v, want an ErrNoHost that names Kind.Store", err)
		}

		mail.Store = f.db
		if got, err := mail.Get(f.Context(), web.Node(), "k"); got != 7 || err != nil {
			f.Errorf("got %d, %v, want 7", got, err)
		}
	})
}
