package main

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A Lot is the state of one item for sale.
type Lot struct {
	Ends     time.Time // zero until the lot is opened
	Best     Bid
	Bids     int       // the number of accepted bids
	Closed   time.Time // zero until the lot is closed
	ClosedBy string    // the ID of the node that closed it
}

// A Bid is a user's offer for a lot.
type Bid struct {
	User  string // the key of the user's wallet
	Price int
}

// A Wallet is the state of one user.
type Wallet struct {
	Paid map[string]int // by lot
}

// A Charge asks a wallet to pay for a lot.
type Charge struct {
	Lot   string
	Price int
}

var (
	// open starts the bidding, which ends at the given time. It returns the ID of the lot's host.
	open = entity.Method[time.Time, string]{Kind: "lot", Name: "open"}

	// bid reports whether the bid was accepted: it is in time, and the highest so far.
	bid = entity.Method[Bid, bool]{Kind: "lot", Name: "bid"}

	charge = entity.Method[Charge, struct{}]{Kind: "wallet", Name: "charge"}
)

// These errors have codes, so errors.Is matches them on the caller's node.
var (
	errOpened  = genserver.NewError("lot-opened", "the lot has already been opened")
	errInvalid = genserver.NewError("lot-invalid", "invalid user or end time")
)

func lots(store entity.Store) entity.Kind[Lot] {
	return entity.Kind[Lot]{Name: "lot", Store: store, Handlers: []entity.Handler[Lot]{
		entity.Handle(open, openLot),
		entity.Handle(bid, placeBid),
		entity.Alarm(closingTime, closeLot),
	}}
}

func openLot(_ context.Context, tx *entity.Tx[Lot], ends time.Time) (string, error) {
	if ends.IsZero() {
		return "", errInvalid
	}
	if !tx.State.Ends.IsZero() {
		return "", errOpened
	}
	tx.State.Ends = ends
	return tx.Node().ID(), nil
}

func placeBid(_ context.Context, tx *entity.Tx[Lot], b Bid) (bool, error) {
	if entity.CheckKey(b.User) != nil {
		return false, errInvalid // closeLot could never send the charge
	}
	// The alarm can be late, and the clock of the next host can be behind, so check both.
	l := tx.State
	if !time.Now().Before(l.Ends) || !l.Closed.IsZero() || b.Price <= l.Best.Price {
		return false, nil
	}
	l.Best = b
	l.Bids++
	return true, nil
}

// closingTime derives the alarm from the state, so there is no timer to restore after a crash.
func closingTime(l *Lot) time.Time {
	if !l.Closed.IsZero() {
		return time.Time{}
	}
	return l.Ends
}

// closeLot closes the lot and sends the charge in one transaction.
func closeLot(_ context.Context, tx *entity.Tx[Lot]) error {
	l := tx.State
	l.Closed, l.ClosedBy = time.Now(), tx.Node().ID()
	if l.Bids > 0 {
		charge.Send(tx, l.Best.User, Charge{tx.Key(), l.Best.Price})
	}
	return nil
}

func wallets(store entity.Store) entity.Kind[Wallet] {
	return entity.Kind[Wallet]{Name: "wallet", Store: store, Handlers: []entity.Handler[Wallet]{
		entity.Handle(charge, func(_ context.Context, tx *entity.Tx[Wallet], c Charge) (struct{}, error) {
			if tx.State.Paid == nil {
				tx.State.Paid = make(map[string]int)
			}
			tx.State.Paid[c.Lot] += c.Price // a message takes effect once, so this need not be idempotent
			return struct{}{}, nil
		}),
	}}
}

// hostAuction makes node a host of lots and wallets. Every host must use the same database.
func hostAuction(ctx context.Context, node *membership.Cluster, store entity.Store) error {
	if _, err := entity.Start(ctx, node, wallets(store)); err != nil {
		return err
	}
	_, err := entity.Start(ctx, node, lots(store))
	return err
}
