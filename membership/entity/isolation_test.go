package entity_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestCallersShareNoMemoryWithTheState(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "set", func(_ context.Context, s *tally, pad []byte) (*tally, error) { s.Pad = pad; return s, nil })
		entity.Read(e, "get", func(_ context.Context, s *tally, _ struct{}) (tally, error) { return *s, nil })
		entity.Read(e, "any", func(_ context.Context, s *tally, _ any) (any, error) { return *s, nil })
		entity.Update(e, "func", func(_ context.Context, s *tally, _ any) (func(), error) { s.N++; return func() {}, nil })
		return nil
	}

	// The caller n2 owns the key, so its values cross no network. It must behave like the remote
	// n1.
	inBothModes(t, entity.Kind[tally]{Init: init}, func(t *testing.T, f *fixture, key string) {
		for i, from := range []string{"n1", "n2"} {
			ctx, client, pad := t.Context(), f.host(from).Client(), []byte("a")
			set, err := entity.Call[*tally](ctx, client, key, "set", pad)
			if err != nil {
				t.Fatal(err)
			}

			// Overwrite the request and each reply. The state must keep its values.
			pad[0], set.N = 'b', 100
			for _, event := range []string{"get", "any", "get"} {
				got, err := entity.Call[tally](ctx, client, key, event, nil)
				if err != nil || got.N != i || string(got.Pad) != "a" {
					t.Fatalf("%s from %s = %+v, %v: the caller has changed the state", event, from, got, err)
				}
				got.Pad[0] = 'c'
			}

			// The first call commits before its reply fails, which adds 1 to N. The second never
			// runs.
			if _, err := entity.Call[any](ctx, client, key, "func", nil); !errors.Is(err, genserver.ErrBadReply) {
				t.Errorf("unencodable reply to %s: got error %v, want ErrBadReply", from, err)
			}
			if _, err := entity.Call[any](ctx, client, key, "func", make(chan int)); !errors.Is(err, transport.ErrBadRequest) {
				t.Errorf("unencodable request from %s: got error %v, want ErrBadRequest", from, err)
			}
			f.want(from, key, "read", i+1)
		}
	})
}

func TestHandlerThatReturnsWhenItIsKilledChangesNothing(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "hang", func(ctx context.Context, s *tally, _ int) (int, error) {
			s.N++
			<-ctx.Done()
			return s.N, nil
		})
		return nil
	}
	withFixture(t, 2, entity.Kind[tally]{Init: init}, func(t *testing.T, f *fixture) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		keys := f.keysOf("n2", 200) // the handler races with the host
		for _, key := range keys {
			go entity.Call[int](ctx, f.host("n2").Client(), key, "hang", 0)
		}
		elapse(time.Second)
		f.drain("n2")
		f.wantStats("n1", entity.Stats{})
	})
}

// The callee is busy when the move begins, and then turns out to have no state to send.
func TestMovingEntityCanCallABusyKeyWithoutState(t *testing.T) {
	var client *entity.Client
	var other string
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Read(e, "slow", func(context.Context, *tally, int) (int, error) { elapse(time.Second); return 0, nil })
		entity.Update(e, "nest", func(ctx context.Context, _ *tally, _ int) (int, error) {
			elapse(time.Second)
			return entity.Call[int](ctx, client, other, "inc", 0)
		})
		return nil
	}
	withFixture(t, 2, entity.Kind[tally]{Init: init}, func(t *testing.T, f *fixture) {
		keys := f.keysOf("n2", 2)
		client, other = f.host("n2").Client(), keys[1]
		go f.call("n1", other, "slow", 0)
		go func() { elapse(100 * time.Millisecond); f.host("n2").Drain(t.Context()) }()
		f.want("n1", keys[0], "nest", 1)
	})
}

func TestNestedRefusalIsCountedOnce(t *testing.T) {
	var client *entity.Client
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "nest", func(ctx context.Context, _ *tally, n int) (int, error) {
			return entity.Call[int](ctx, client, "inner", "pad", n)
		})
		return nil
	}
	withFixture(t, 1, entity.Kind[tally]{Init: init, MaxState: 100}, func(t *testing.T, f *fixture) {
		client = f.host("n1").Client()
		f.wantErr("n1", "outer", "nest", 100, entity.ErrStateTooLarge)
		f.wantStats("n1", entity.Stats{Active: 2, Refused: 1})
	})
}
