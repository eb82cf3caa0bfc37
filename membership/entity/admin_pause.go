package entity

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/pause"
)

// claimRenewal is the interval and the timeout of a task's renewals. Several can be lost before its claim expires.
const claimRenewal = pause.ClaimTime / 5

// PauseTemporarily is like [Admin.Pause] for the duration of a task, such as an import. Pass the context of the whole
// task: the task counts as running until ctx ends, until it calls resume, or until [Admin.Resume] is called.
//
// The function resume ends the pause, unless another task is still running, or Pause was called before or since. It waits
// up to 10 s to learn whether another task has been killed. It is valid after an error too, and has the errors of
// [Admin.Resume]. Without a call of it, the pause lasts until Resume, or until a later task ends it.
func (a Admin) PauseTemporarily(ctx context.Context, kind string) (resume func(context.Context) error, _ error) {
	q := admin.Request{Kind: kind, Name: rand.Text()}
	running, finish := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() { a.renewPause(running, q) })

	ctx, cancel := flow.DefaultTimeout(ctx, time.Minute)
	defer cancel()
	_, err := a.do(ctx, admin.PauseEvent, q)
	return func(ctx context.Context) error {
		finish()
		renewer.Wait() // a late renewal would make another task leave the pause to this one
		return a.endPause(ctx, q)
	}, err
}

// renewPause tells the hosts that the owner in q is running, until ctx ends or an operator revokes its claim.
func (a Admin) renewPause(ctx context.Context, q admin.Request) {
	for renewals := time.Tick(claimRenewal); ; {
		select {
		case <-renewals:
		case <-ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimRenewal)
		r, _ := a.do(ctx, admin.RenewPauseEvent, q) // the task's own requests report an outage
		cancel()
		if r.Count > 0 {
			return // a host that starts later would accept the revoked claim
		}
	}
}

// endPause repeats the resumption q until each host has ended the pause, or knows that another task is running.
func (a Admin) endPause(ctx context.Context, q admin.Request) error {
	var backoff flow.Backoff
	for began := time.Now(); ; q.Age = time.Since(began) {
		r, err := a.do(ctx, admin.ResumeEvent, q)
		if r.Count == 0 {
			return err
		}
		if !backoff.Wait(ctx, claimRenewal/4, nil) {
			return context.Cause(ctx)
		}
	}
}
