package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	lotCount = 12
	firstEnd = 3 * time.Second        // from the start of the sale
	endGap   = 400 * time.Millisecond // between the ends of two lots
	bidGap   = 25 * time.Millisecond  // between the bids of one user
)

// A sale records the acknowledged calls of one run, to compare them with the stored states.
type sale struct {
	prefix string // the prefix of all keys, so that runs can share a database
	lots   []*record
	mu     sync.Mutex // guards the bids of the records
}

// A record is the bidders' account of one lot.
type record struct {
	key, host string
	ends      time.Time
	best      Bid
	bids      int
}

// sell opens the lots, bids on them, kills a host meanwhile, and checks the result.
func sell(ctx context.Context, out io.Writer, node *membership.Cluster, store entity.TxStore, late time.Duration, kill func(id string) error) error {
	if err := node.WaitConverged(ctx); err != nil {
		return err
	}
	s, start := &sale{prefix: fmt.Sprintf("%x/", rand.Uint64())}, time.Now()
	for i := range lotCount {
		r := &record{key: fmt.Sprintf("%slot-%02d", s.prefix, i+1), ends: start.Add(firstEnd + time.Duration(i)*endGap)}
		var err error
		if r.host, err = open.Call(ctx, node, r.key, r.ends); err != nil {
			return err
		}
		s.lots = append(s.lots, r)
	}

	users := []string{"user-1", "user-2", "user-3", "user-4", "user-5", "user-6"}
	fmt.Fprintf(out, "%d users bid on %d lots, which close one by one\n", len(users), lotCount)
	errs := make([]error, len(users)+1)
	var wg sync.WaitGroup
	for i, user := range users {
		wg.Go(func() { errs[i] = s.keepBidding(ctx, node, s.prefix+user) })
	}
	errs[len(users)] = s.killHost(ctx, out, kill)
	wg.Wait()
	if err := cmp.Or(context.Cause(ctx), errors.Join(errs...)); err != nil {
		return err
	}

	closed, paid, err := s.await(ctx, node, store, late)
	if err != nil {
		return err
	}
	s.print(out, closed, paid)
	if err := s.check(closed, paid, late); err != nil {
		return err
	}
	fmt.Fprintf(out, "ok: every accepted bid counted once, every lot closed within %v, and every winner paid once\n", late)
	return nil
}

// keepBidding bids on random lots until the last one ends. It has no retry logic, because Call
// repeats a bid that the crash interrupts.
func (s *sale) keepBidding(ctx context.Context, node *membership.Cluster, user string) error {
	for price := 1; time.Now().Before(s.lots[lotCount-1].ends); price += rand.N(5) {
		r, b := s.lots[rand.N(lotCount)], Bid{user, price}
		accepted, err := bid.Call(ctx, node, r.key, b)
		if err != nil {
			return err
		}
		if accepted {
			s.mu.Lock()
			if r.bids++; b.Price > r.best.Price {
				r.best = b
			}
			s.mu.Unlock()
		}
		if err := sleep(ctx, bidGap); err != nil {
			return err
		}
	}
	return nil
}

// killHost kills the host of the third lot just before that lot is due to close.
func (s *sale) killHost(ctx context.Context, out io.Writer, kill func(id string) error) error {
	next := s.lots[2]
	if err := sleep(ctx, time.Until(next.ends)-20*time.Millisecond); err != nil {
		return err
	}
	fmt.Fprintf(out, "kill -9 %s, just before it would close %s\n", next.host, path.Base(next.key))
	return kill(next.host)
}

// await returns the stored states once every lot has closed or is overdue, and no charge is in
// flight. It reads only the store, so that it cannot help the cluster by activating an entity.
func (s *sale) await(ctx context.Context, node *membership.Cluster, store entity.TxStore, late time.Duration) (map[string]Lot, map[string]Wallet, error) {
	for {
		overdue := time.Since(s.lots[lotCount-1].ends) > late
		closed, err := scan(ctx, node, lots(store), s.prefix)
		if err != nil {
			return nil, nil, err
		}
		backlog, err := store.Backlog(ctx, charge.Kind)
		if err != nil {
			return nil, nil, err
		}
		isOpen := func(r *record) bool { return closed[r.key].Closed.IsZero() }
		if backlog.Messages == 0 && (overdue || !slices.ContainsFunc(s.lots, isOpen)) {
			paid, err := scan(ctx, node, wallets(store), s.prefix)
			return closed, paid, err
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, nil, fmt.Errorf("wait for the lots and %d charges: %w", backlog.Messages, err)
		}
	}
}

// scan returns the states of the keys that start with prefix.
func scan[S any](ctx context.Context, node *membership.Cluster, kind entity.Kind[S], prefix string) (map[string]S, error) {
	states := make(map[string]S)
	for item, err := range kind.Scan(ctx, node) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(item.Key, prefix) {
			states[item.Key] = item.State
		}
	}
	return states, nil
}

func (s *sale) print(out io.Writer, closed map[string]Lot, paid map[string]Wallet) {
	const row = "%-6s  %-9s  %-9s  %7v  %4v  %-6s  %5v  %4v\n"
	fmt.Fprintf(out, row, "lot", "opened on", "closed on", "late by", "bids", "winner", "price", "paid")
	for _, r := range s.lots {
		l, delay := closed[r.key], "never"
		if !l.Closed.IsZero() {
			delay = l.Closed.Sub(r.ends).Round(time.Millisecond).String()
		}
		winner := strings.TrimPrefix(l.Best.User, s.prefix)
		fmt.Fprintf(out, row, path.Base(r.key), r.host, l.ClosedBy, delay, l.Bids, winner, l.Best.Price, paid[l.Best.User].Paid[r.key])
	}
}

// check returns an error for each difference between the stored states and the acknowledged calls.
func (s *sale) check(closed map[string]Lot, paid map[string]Wallet, late time.Duration) error {
	var errs []error
	owed := make(map[string]map[string]int) // by user and lot
	for _, r := range s.lots {
		l := closed[r.key]
		if delay := l.Closed.Sub(r.ends); l.Closed.IsZero() {
			errs = append(errs, fmt.Errorf("%s did not close", r.key))
		} else if delay < 0 || delay > late {
			errs = append(errs, fmt.Errorf("%s closed %v after its end, want 0 to %v", r.key, delay, late))
		}
		if l.Bids != r.bids || l.Best != r.best {
			errs = append(errs, fmt.Errorf("%s has %d bids up to %v, want %d up to %v", r.key, l.Bids, l.Best, r.bids, r.best))
		}
		if r.bids > 0 {
			if owed[r.best.User] == nil {
				owed[r.best.User] = make(map[string]int)
			}
			owed[r.best.User][r.key] = r.best.Price
		}
	}
	if len(owed) == 0 {
		errs = append(errs, errors.New("no bid was accepted"))
	}
	if !maps.EqualFunc(paid, owed, func(w Wallet, want map[string]int) bool { return maps.Equal(w.Paid, want) }) {
		errs = append(errs, fmt.Errorf("the users paid %v, want %v", paid, owed))
	}
	return errors.Join(errs...)
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
