package entity_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
)

// hostPatience is the documented time for which a draining host lets a handler wait for a host.
const hostPatience = 10 * time.Second

// priceReads lists the ways in which a job can read a price.
var priceReads = []struct {
	name    string
	read    func(context.Context) error
	givesUp bool
}{
	{"view", viewPrice, false},
	{"get", func(ctx context.Context) error {
		_, err := entity.Kind[int]{Name: readPrice.Kind}.Get(ctx, entity.NodeOf(ctx), entity.KeyOf(ctx))
		return err
	}, false},
	{"watch", func(ctx context.Context) error {
		for _, err := range readPrice.Watch(ctx, entity.NodeOf(ctx), entity.KeyOf(ctx), struct{}{}) {
			return err
		}
		return ctx.Err()
	}, false},
	{"nested", func(ctx context.Context) error {
		_, err := quoteOrder.Call(ctx, entity.NodeOf(ctx), "quote "+entity.KeyOf(ctx), struct{}{})
		return err
	}, false},
	{"repeated", func(ctx context.Context) error {
		for ctx.Err() == nil && viewPriceBriefly(ctx) != nil {
		}
		return ctx.Err()
	}, false},
	{"brief", viewPriceBriefly, true},
}

func viewPrice(ctx context.Context) error {
	_, err := readPrice.Call(ctx, entity.NodeOf(ctx), entity.KeyOf(ctx), struct{}{})
	return err
}

// viewPriceBriefly has its own timeout, and hides the cause of a failure.
func viewPriceBriefly(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if viewPrice(ctx) != nil {
		return errors.New("no price")
	}
	return nil
}

// The only host of prices stops, and then that of orders, whose jobs have one attempt and have yet to read
// a price. If the prices return in time, the jobs finish. Otherwise the next host of orders runs them again.
func TestSchedulesOfStopsChargeNoJobForAMissingHost(t *testing.T) {
	ways := uint64(len(priceReads))
	first, last := seedRange(testenv.Size(2*ways, 100, 1000))
	for seed := first; seed <= last; seed++ {
		r := rand.New(rand.NewPCG(seed, 5))
		upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
		way, inTime := priceReads[seed%ways], seed/ways%2 == 0
		work := 2*time.Second + upTo(6*time.Second)
		absence := hostPatience + 2*time.Second + upTo(time.Minute) // from the jobs' reads
		if inTime {
			absence = upTo(hostPatience - 2*time.Second)
		}

		t.Run(fmt.Sprintf("%s,inTime=%v,seed=%d", way.name, inTime, seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			withShop(t, storeMode, []string{"n1/order", "n2/price"}, func(t *testing.T, s *shop) {
				s.readPrice.Store(&way.read)
				began := time.Now()
				s.startJobs(work)
				s.drain("n2/price", time.Minute)
				s.Node("n2").Close()
				var replacement sync.WaitGroup
				replacement.Go(func() {
					elapse(work + absence - time.Since(began))
					s.start("n3/price")
				})

				elapse(upTo(work))
				limit := work + hostPatience + 3*time.Second
				if late := time.Since(began) - work; way.name == "nested" && late > 0 {
					limit += late + 5*time.Second // a view that precedes the drain first gets the grace of a move
				}
				s.drain("n1/order", 2*time.Minute)
				s.Node("n1").Close()
				if took := time.Since(began); took > limit {
					t.Errorf("the stop ended %v after jobs of %v began", took, work)
				}
				if inTime && !way.givesUp && s.finished.Load() != s.runs.Load() {
					t.Errorf("%d of %d runs finished, although a host came after %v", s.finished.Load(), s.runs.Load(), absence)
				}

				replacement.Wait()
				s.start("n3/order")
				elapse(2*work + 5*time.Second)
				for i := range shopOrders {
					if n, err := readOrder.Call(t.Context(), s.Node("n3"), fmt.Sprint(i), struct{}{}); n != 2 || err != nil {
						t.Fatalf("order %d has %d commits and the error %v, want 2", i, n, err)
					}
				}
			})
		})
	}
}

func TestOnlyAMissingHostDuringADrainExcusesAFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		drains bool
		read   func(context.Context) error
	}{
		"no drain":                 {false, viewPriceBriefly},
		"a failure after the wait": {true, func(ctx context.Context) error { return errors.Join(viewPrice(ctx), errors.New("sold out")) }},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, storeMode, []string{"n1/order"}, func(t *testing.T, s *shop) {
				s.readPrice.Store(&tt.read)
				s.startJobs(0)
				if tt.drains {
					go s.drain("n1/order", time.Minute)
				}
				elapse(6 * time.Second)
				s.start("n2/price")
				s.start("n2/order")

				elapse(10 * time.Second)
				s.wantJobs(2*shopOrders, 2*shopOrders) // each is parked after one run
			})
		})
	}
}

// A rollout replaces the only host of prices slowly, and then goes on to that of orders. The jobs have waited
// for longer than hostPatience, but they have their prices before the drain first checks them.
func TestDrainSparesAJobWhoseWaitHasEnded(t *testing.T) {
	for _, way := range priceReads {
		if way.givesUp {
			continue
		}
		t.Run(way.name, func(t *testing.T) {
			withShop(t, storeMode, []string{"n1/order"}, func(t *testing.T, s *shop) {
				readAndWork := func(ctx context.Context) error { return errors.Join(way.read(ctx), spend(ctx, 8*time.Second)) }
				s.readPrice.Store(&readAndWork)
				s.startJobs(0)
				elapse(hostPatience - 2*time.Second)

				var drain sync.WaitGroup
				drain.Go(func() { s.drain("n1/order", time.Minute) })
				elapse(2 * time.Second)
				s.start("n2/price")
				drain.Wait()

				s.wantJobs(shopOrders, shopOrders) // only the waiting job of each order remains
			})
		})
	}
}
