// Package mistakes must not compile. A test in internal/tidy expects an error on each line that has
// a "want" comment, with that text, and on no other line.
package mistakes

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

type (
	Item  struct{ Count int }
	View  struct{ Count int }
	Other struct{ Count int }
)

var Grant = genserver.Method[Item, View]{Server: "bags", Name: "grant"}

func handler[Req, Rep any](context.Context, genserver.From, Req) (rep Rep, err error) {
	return rep, nil
}

func server(s *genserver.Server) {
	Grant.Handle(s, handler[Item, View])
	Grant.Every(s, time.Second, Item{})
	Grant.SendAfter(s, time.Second, Item{})

	Grant.Handle(s, handler[Other, View])    // want Other
	Grant.Handle(s, handler[Item, Other])    // want Other
	Grant.Handle(s, handler[*Item, View])    // want *Item
	Grnat.Handle(s, handler[Item, View])     // want undefined
	Grant.Every(s, time.Second, Other{})     // want Other
	Grant.SendAfter(s, time.Second, Other{}) // want Other
	Grant.Every(s, time.Second)              // want not enough arguments
}

func toNodes(ctx context.Context, k genserver.Kernel, view View, other Other) {
	view, _ = Grant.Call(ctx, k, "a", Item{})
	Grant.Cast(ctx, k, "a", Item{})

	other, _ = Grant.Call(ctx, k, "a", Item{}) // want Other
	Grant.Call(ctx, k, "a", Other{})           // want Other
	Grant.Call(ctx, k, Item{})                 // want not enough arguments
	Grant.Cast(ctx, k, "a", Other{})           // want Other
	Grant.Cast(ctx, k, "a", nil)               // want nil
	Grant.MultiCall(ctx, k, nil, Other{})      // want Other

	for _, result := range Grant.MultiCall(ctx, k, nil, Item{}) {
		view = result.Reply
		other = result.Reply // want Other
	}
}

func byKey(ctx context.Context, node *membership.Cluster, pool *membership.Pool, view View, other Other) {
	view, _ = pool.Call(ctx, Grant, "key", Item{})
	view, _ = node.CallOwner(ctx, Grant, "key", Item{})
	pool.Send(ctx, Grant, "key", Item{})

	other, _ = pool.Call(ctx, Grant, "key", Item{})      // want Other
	pool.Call(ctx, Grant, "key", Other{})                // want Other
	pool.Call(ctx, Grant, "key", &Item{})                // want *Item
	pool.Call(ctx, Grant, Item{})                        // want not enough arguments
	pool.Call(ctx, Grant, "key")                         // want not enough arguments
	pool.Call(ctx, Grnat, "key", Item{})                 // want undefined
	pool.Send(ctx, Grant, "key", Other{})                // want Other
	pool.Send(ctx, Grant, Item{})                        // want not enough arguments
	other, _ = node.CallOwner(ctx, Grant, "key", Item{}) // want Other
	node.CallOwner(ctx, Grant, "key", Other{})           // want Other
	node.CallOwner(ctx, Grant, Item{})                   // want not enough arguments
}
