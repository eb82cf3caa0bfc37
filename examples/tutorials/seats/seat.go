package main

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A Seat is the state of one entity. Its fields must be exported.
type Seat struct {
	Holder string    // empty if the seat is free
	Until  time.Time // the end of the hold
}

// A Hold is a request to hold a seat.
type Hold struct {
	By  string
	For time.Duration
}

// ErrHeld has a code, so that errors.Is matches it on any node.
var ErrHeld = genserver.NewError("held", "the seat is already held")

// The type arguments are the request and the reply.
var (
	hold   = entity.Method[Hold, struct{}]{Kind: "seat", Name: "hold"}
	holder = entity.View[struct{}, string]{Kind: "seat", Name: "holder"}
)

var seats = entity.Kind[Seat]{Name: "seat", Handlers: []entity.Handler[Seat]{
	entity.Handle(hold, holdSeat),
	entity.HandleView(holder, readHolder),
	entity.Alarm(endOfHold, releaseSeat),
}}

func holdSeat(_ context.Context, tx *entity.Tx[Seat], h Hold) (struct{}, error) {
	// An alarm can be late, so check the time rather than the holder.
	now := time.Now()
	if now.Before(tx.State.Until) {
		return struct{}{}, ErrHeld
	}
	*tx.State = Seat{Holder: h.By, Until: now.Add(h.For)}
	return struct{}{}, nil
}

func readHolder(_ context.Context, s *Seat, _ struct{}) (string, error) {
	return s.Holder, nil
}

// endOfHold returns the time of the alarm. The zero time means no alarm.
func endOfHold(s *Seat) time.Time {
	return s.Until
}

func releaseSeat(_ context.Context, tx *entity.Tx[Seat]) error {
	tx.Delete()
	return nil
}
