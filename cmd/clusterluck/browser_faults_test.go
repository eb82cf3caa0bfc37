//go:build browser

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

const headline = `document.querySelector('h1').textContent`

// A fullStore fails its writes while its flag is set.
type fullStore struct {
	entity.TxStore
	full *atomic.Bool
}

func (s fullStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	if s.full.Load() {
		return 0, errors.New("no space left on device")
	}
	return s.TxStore.Commit(ctx, c)
}

// A faultyService runs the kinds board and cart on three nodes, and keeps calling them. It can
// overload board on the second node, and fail the store of cart on the third.
type faultyService struct{ overloaded, full atomic.Bool }

func startFaultyService(t *testing.T, nodes []*membership.Cluster) *faultyService {
	s, shared := new(faultyService), storetest.NewMemory()
	score := entity.Method[int, int]{Kind: "board", Name: "score"}
	add := entity.Method[int, int]{Kind: "cart", Name: "add"}
	for i, c := range nodes {
		count := func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			if i == 1 && s.overloaded.Load() && n == 0 {
				<-time.After(400 * time.Millisecond)
			}
			*tx.State++
			return *tx.State, nil
		}
		store := fullStore{shared, new(atomic.Bool)}
		if i == 2 {
			store.full = &s.full
		}
		for _, k := range []entity.Kind[int]{
			{Name: "board", MaxQueue: 2, Handlers: []entity.Handler[int]{entity.Handle(score, count)}},
			{Name: "cart", Store: store, Handlers: []entity.Handler[int]{entity.Handle(add, count)}},
		} {
			if _, err := entity.Start(t.Context(), c, k); err != nil {
				t.Fatal(err)
			}
		}
	}
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for i := range 16 { // enough keys that every node owns some
		for amount, method := range []entity.Method[int, int]{score, add} {
			calls.Go(func() {
				for tick := time.Tick(200 * time.Millisecond); t.Context().Err() == nil; <-tick {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
						defer cancel()
						method.Call(ctx, nodes[0], fmt.Sprint("secret-", i), amount) // the page reports the failures
					})
				}
			})
		}
	}
	return s
}

func TestBrowserShowsFaultsOfOtherNodes(t *testing.T) {
	for _, n := range []int{3, 200} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			nodes, _, page := podsWithProfile(t, n, membership.WAN) // a busy machine must not make members suspect
			service := startFaultyService(t, nodes[:3])
			chromium := browser(t)
			b := open(t, chromium, page, "light", 1366)
			b.until(fmt.Sprintf(`%s === 'All %d nodes agree.'`, headline, n), time.Minute)
			b.until(`/^board \| 3 serving \| 16 active, 0 dormant \| [1-9][\d.]* calls.s/.test(`+tableRow("kinds", "board")+`)`, time.Minute)
			b.until(`document.querySelector('#kinds .calls').getAttribute('d').split('M').length > 3`, time.Minute)
			if !evaluate[bool](b, `!document.querySelector('#internal-servers').checkVisibility() && !document.querySelector('#servers').checkVisibility() && `+
				column("internal-servers", 1)+`.includes('$board:host')`) {
				t.Error("the internal servers are not folded away")
			}
			b.until(column("events", 4)+`.some(text => text.includes(' started hosting '))`, 10*time.Second)
			b.readable(fmt.Sprintf("healthy-%d", n))

			service.overloaded.Store(true)
			service.full.Store(true)
			for i, viewer := range []*membership.Cluster{nodes[0], nodes[1], nodes[n-1]} {
				url, err := trial.LivePage(t.Context(), viewer)
				if err != nil {
					t.Fatal(err)
				}
				other := open(t, chromium, url, []string{"light", "dark", "light"}[i], []int64{390, 1366, 800}[i])
				other.showsFaults(viewer, nodes[1], nodes[2])
				other.readable(fmt.Sprintf("faults-%d-viewer-%d", n, i))
				other.quiet()
				if err := chromedp.Cancel(other.ctx); err != nil {
					t.Fatal(err)
				}
			}
			b.showsFaults(nodes[0], nodes[1], nodes[2])
			b.until(`[...document.querySelectorAll('#kinds .failures')].every(path => path.getAttribute('d'))`, time.Minute)
			b.readable(fmt.Sprintf("faults-%d", n))
			if evaluate[bool](b, `document.documentElement.outerHTML.includes('secret')`) {
				t.Error("the page shows a key")
			}

			if n == 3 {
				service.overloaded.Store(false)
				service.full.Store(false)
				b.until(agreed, 2*time.Minute)
				b.readable("recovered-3")
			}
			b.quiet()
		})
	}
}

// showsFaults waits until the page of viewer names both faults, in its headline and among the members.
func (b *tab) showsFaults(viewer, overloaded, full *membership.Cluster) {
	b.Helper()
	name := map[*membership.Cluster]string{overloaded: overloaded.ID(), full: full.ID()}
	name[viewer] = "This node"
	b.until(fmt.Sprintf(`[%q, %q].every(text => %s.includes(text))`, name[full]+" cannot use the store of the entity kind cart.",
		name[overloaded]+" is overloaded with calls to the entity kind board.", headline), time.Minute)
	b.until(tableRow("kinds", "cart")+`.startsWith('cart | 2 serving, 1 without a store |')`, time.Minute)
	b.until(tableRow("members", overloaded.ID())+`.includes('overloaded') && `+tableRow("members", full.ID())+`.includes('store failing')`, time.Minute)
}
