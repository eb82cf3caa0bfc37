package entity_test

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

type wrappingError struct{ cause error }

func (e *wrappingError) Error() string { return e.cause.Error() }
func (e *wrappingError) Unwrap() error { return e.cause }

func TestDeterministicCrashFailsItsCallOnce(t *testing.T) {
	for name, end := range map[string]func() error{
		"panic":             func() error { panic("on purpose") },
		"nil pointer error": func() error { return (*wrappingError)(nil) },
		"Goexit":            func() error { runtime.Goexit(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				key := b.keyOf("n2")
				b.deposit(key, 1, 1)

				var runs atomic.Int64
				_, err := b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) {
					runs.Add(1)
					tx.State.Balance = 100
					return nil, end()
				})
				if !errors.Is(err, transport.ErrCrashed) || errors.Is(err, entity.ErrUnknownOutcome) || runs.Load() != 1 {
					t.Errorf("got error %v after %d runs, want ErrCrashed after one", err, runs.Load())
				}

				// The key still works, and the crashed run has changed nothing.
				elapse(time.Second)
				b.deposit(key, 1, 2)
				if n := b.hosts["n2"].Stats().Crashed; n != 1 {
					t.Errorf("Crashed = %d, want 1", n)
				}
			})
		})
	}
}

// A call in doubt cannot accept a crash as its result, but must still give up soon.
func TestCrashOfACallInDoubtIsRepeatedOnlyAFewTimes(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.store.failNext(func(func() error) error { return io.ErrUnexpectedEOF })
		var runs atomic.Int64
		_, err := b.run("k", func(_ context.Context, tx *accountTx) ([]byte, error) {
			if runs.Add(1) > 1 {
				runtime.Goexit()
			}
			tx.State.Balance++
			return nil, nil
		})
		if !errors.Is(err, entity.ErrUnknownOutcome) || runs.Load() > 10 {
			t.Errorf("got error %v after %d runs, want ErrUnknownOutcome after at most 10", err, runs.Load())
		}
	})
}
