package main

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// An AddRequest is one result of a player.
type AddRequest struct {
	Board, Player string
	Score         int
}

// Add records a result, and returns the player's best score.
var Add = genserver.Method[AddRequest, int]{Server: "boards", Name: "add"}

var flush = genserver.Method[struct{}, struct{}]{Name: "flush"}

// initBoards starts the parent, which has a child for each board in use.
func initBoards(ctx context.Context, s *genserver.Server) error {
	node := service.NodeOf(ctx)
	db := database{node: node, store: replicated.NewClient(node, "kv")}
	boards := genserver.NewChildren(s, time.Minute, db.initBoard)
	boards.Route(Add, func(r AddRequest) string { return r.Board })

	go func() {
		for _, ring := range node.Pool(Add.Server).RingChanges(ctx) {
			for _, board := range boards.Keys() {
				// A node that is out reaches no store until it stops, so it keeps its boards.
				if owner, _ := ring.Owner(board); owner != node.ID() && !node.Out() {
					boards.Stop(board)
				}
			}
		}
	}()
	return nil
}

// initBoard starts the child of one board.
func (db database) initBoard(ctx context.Context, s *genserver.Server, board string) error {
	best, _, err := db.load(ctx, board)
	if err != nil {
		return err
	}
	var added int64        // counts the results
	var saved atomic.Int64 // the value of added at a successful flush

	Add.On(s.Name()).Handle(s, func(_ context.Context, _ genserver.From, r AddRequest) (int, error) {
		added++
		return best.record(r.Player, r.Score), nil
	})
	flush.On(s.Name()).Handle(s, func(ctx context.Context, from genserver.From, _ struct{}) (struct{}, error) {
		if saved.Load() == added {
			return struct{}{}, nil
		}
		batch, upTo := maps.Clone(best), added
		return genserver.Async(ctx, from, func(ctx context.Context) (struct{}, error) {
			err := db.save(ctx, board, batch)
			if err == nil {
				saved.Store(upTo)
			}
			return struct{}{}, err // an error is logged, and keeps the child from ending as idle
		})
	})
	flush.On(s.Name()).Every(s, time.Second, struct{}{})
	s.OnStop(func(error) {
		if saved.Load() != added {
			db.saveFinally(board, best)
		}
	})
	return nil
}
