package main

import (
	"context"
	"maps"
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

// A child sends these to itself. flushed has the board that a flush has stored.
var (
	flush   = genserver.Method[struct{}, struct{}]{Name: "flush"}
	flushed = genserver.Method[scores, struct{}]{Name: "flushed"}
)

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
	unsaved := make(scores) // the results that the store may lack

	Add.On(s.Name()).Handle(s, func(_ context.Context, _ genserver.From, r AddRequest) (int, error) {
		unsaved.record(r.Player, r.Score)
		return best.record(r.Player, r.Score), nil
	})
	flush.On(s.Name()).Handle(s, func(ctx context.Context, from genserver.From, _ struct{}) (struct{}, error) {
		if len(unsaved) == 0 {
			return struct{}{}, nil
		}
		batch := maps.Clone(unsaved)
		return genserver.Async(ctx, from, func(ctx context.Context) (struct{}, error) {
			stored, err := db.save(ctx, board, batch)
			if err == nil {
				// If the child misses this report, it only saves the batch again.
				_ = flushed.On(s.Name()).Cast(ctx, db.node.Kernel(), db.node.ID(), stored)
			}
			return struct{}{}, err // an error is logged, and keeps the child from ending as idle
		})
	})
	flushed.On(s.Name()).Handle(s, func(_ context.Context, _ genserver.From, stored scores) (struct{}, error) {
		best.merge(stored) // another node may have saved scores since the load
		maps.DeleteFunc(unsaved, stored.includes)
		return struct{}{}, nil
	})
	flush.On(s.Name()).Every(s, time.Second, struct{}{})
	s.OnStop(func(error) {
		if len(unsaved) > 0 {
			db.saveFinally(board, unsaved)
		}
	})
	return nil
}
