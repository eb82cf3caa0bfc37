package policy_test

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestJudge(t *testing.T) {
	failed := &genserver.RequestError{Err: errors.New("declined"), Verbatim: true}
	type attempt = policy.Attempt
	type verdict = policy.Verdict
	for _, tt := range []struct {
		name    string
		attempt attempt
		want    verdict
	}{
		{"a failure clears a suspect", attempt{Err: failed, Failures: 2, Crashes: 2}, verdict{Status: store.StatusFailed, Delay: 4 * time.Second, Failures: 3}},
		{"the last failure", attempt{Err: failed, MaxAttempts: 1}, verdict{Status: store.StatusParked, Failures: 1}},
		{"a lowered limit", attempt{Err: protocol.ErrExhausted, Failures: 5}, verdict{Status: store.StatusParked, Failures: 5}},
		{"a postponement", attempt{Err: protocol.RetryAfter(time.Hour), MaxAttempts: 1}, verdict{Status: store.StatusPostponed, Delay: time.Hour, Punctual: true}},
		{"an alarm at a host whose clock is far behind", attempt{Early: time.Hour}, verdict{Delay: time.Minute}},
		{"an early alarm", attempt{Early: time.Minute}, verdict{Delay: time.Minute}},
		{"a lasting fault", attempt{Err: protocol.ErrStore, Blocked: time.Hour}, verdict{Status: store.StatusBlocked, Delay: 20 * time.Second}},
		{"a fault clears no suspect", attempt{Err: protocol.ErrStore, Crashes: 1}, verdict{Status: store.StatusBlocked, Delay: time.Second, Crashes: 1}},
		{"another writer", attempt{Err: protocol.ErrConflict, Blocked: -1}, verdict{Status: store.StatusBlocked, Delay: policy.RefundDelay}},
	} {
		tt.attempt.Exact = true
		if got := policy.Judge(tt.attempt); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestOnlyAShortPostponementIsPunctual(t *testing.T) {
	for asked, want := range map[time.Duration]bool{0: true, store.LongPostponement - 1: true, store.LongPostponement: false} {
		if v := policy.Judge(policy.Attempt{Err: protocol.RetryAfter(asked)}); v.Punctual != want || v.Delay < asked {
			t.Errorf("RetryAfter(%v): got %+v, want at least that delay, and Punctual %t", asked, v, want)
		}
	}
}
