package genserver_test

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestDeferredReplyMustHaveTheTypeOfItsMethod(t *testing.T) {
	type bag struct{ Items []string }
	type sword struct{ Name string }
	full := bag{Items: []string{"sword"}}

	everywhere(t, func(p *place) {
		checkReply(p, full, full, nil)
		checkReply(p, &full, full, nil)
		checkReply(p, full, &full, nil)
		checkReply(p, nil, struct{}{}, nil)
		checkReply(p, nil, []string(nil), nil)
		checkReply(p, "text", any("text"), nil)

		checkReply(p, sword{"old"}, bag{}, genserver.ErrBadReply)
		checkReply(p, &sword{"old"}, bag{}, genserver.ErrBadReply)
		checkReply(p, nil, bag{}, genserver.ErrBadReply)
		checkReply(p, (*bag)(nil), bag{}, genserver.ErrBadReply)
	})
}

func TestDeferredReplyMayBeANumberThatConvertsExactly(t *testing.T) {
	everywhere(t, func(p *place) {
		checkReply(p, 7, int64(7), nil)
		checkReply(p, 7, uint8(7), nil)
		checkReply(p, 7, 7.0, nil)
		checkReply(p, 1.5, float32(1.5), nil)
		checkReply(p, 7, time.Duration(7), nil)

		checkReply(p, 300, int8(0), genserver.ErrBadReply)
		checkReply(p, -1, uint64(0), genserver.ErrBadReply)
		checkReply(p, 1.5, 0, genserver.ErrBadReply)
		checkReply(p, int64(1<<53+1), 0.0, genserver.ErrBadReply)
		checkReply(p, math.NaN(), int32(0), genserver.ErrBadReply)
		checkReply(p, 65, "", genserver.ErrBadReply)
		checkReply(p, time.Second, int64(0), genserver.ErrBadReply)
	})
}

// checkReply defers a call of a method that returns a Rep, and answers it with rep.
func checkReply[Rep any](p *place, rep any, expected Rep, failure error) {
	p.t.Helper()
	await := genserver.Method[int, Rep]{Server: fmt.Sprintf("%T as %T", rep, expected), Name: "await"}
	replied := make(chan error, 1)
	server := p.start(await.Server, func(_ context.Context, s *genserver.Server) error {
		await.Handle(s, func(_ context.Context, from genserver.From, _ int) (none Rep, _ error) {
			go func() { replied <- from.Reply(rep) }()
			return none, genserver.Later
		})
		return nil
	})
	defer server.Kill()

	got, err := await.Call(context.Background(), p.here, p.there.ID(), 0)
	want(p.t, err, failure)
	want(p.t, <-replied, failure)
	if !reflect.DeepEqual(got, expected) {
		p.t.Errorf("%s: got %+v, want %+v", await.Server, got, expected)
	}
}

func TestMethodReply(t *testing.T) {
	everywhere(t, func(p *place) {
		await := genserver.Method[int, int64]{Server: "later", Name: "await"}
		p.start(await.Server, func(_ context.Context, s *genserver.Server) error {
			await.Handle(s, func(_ context.Context, from genserver.From, _ int) (int64, error) {
				go await.Reply(from, 7)
				return 0, genserver.Later
			})
			return nil
		})
		if got, err := await.Call(context.Background(), p.here, p.there.ID(), 0); got != 7 || err != nil {
			p.t.Errorf("got %d, %v, want 7", got, err)
		}
	})
}

// The compiler compares the two types only if the handler returns the results of Async directly.
func TestAsyncReplyMustHaveTheTypeOfItsMethod(t *testing.T) {
	type bag struct{ Items []string }
	type sword struct{ Name string }

	everywhere(t, func(p *place) {
		open := genserver.Method[int, bag]{Server: "chest", Name: "open"}
		p.start(open.Server, func(_ context.Context, s *genserver.Server) error {
			open.Handle(s, func(ctx context.Context, from genserver.From, _ int) (bag, error) {
				_, later := genserver.Async(ctx, from, func(context.Context) (sword, error) { return sword{"old"}, nil })
				return bag{}, later
			})
			return nil
		})
		_, err := open.Call(context.Background(), p.here, p.there.ID(), 0)
		want(p.t, err, genserver.ErrBadReply)
	})
}
