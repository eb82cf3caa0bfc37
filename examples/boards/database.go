package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

// scores holds the best score of each player of a board.
type scores map[string]int

// record adds one result, and returns the best score of its player.
func (s scores) record(player string, score int) int {
	s[player] = max(s[player], score)
	return s[player]
}

// merge keeps the higher score of each player. The order of merges does not matter, and neither does a repetition.
func (s scores) merge(other scores) {
	for player, score := range other {
		s.record(player, score)
	}
}

// includes reports whether a result would change nothing.
func (s scores) includes(player string, score int) bool {
	best, known := s[player]
	return known && best >= score
}

// A database keeps each board under one key of a replicated store.
type database struct {
	node  *membership.Cluster
	store *replicated.Store
}

// load returns the stored scores of a board. Two nodes that have saved it at once leave siblings, which load merges.
func (db database) load(ctx context.Context, board string) (scores, replicated.Version, error) {
	values, version, err := db.store.Get(ctx, "boards/"+board)
	if err != nil {
		return nil, version, err
	}

	all := make(scores)
	for _, value := range values {
		var sibling scores
		if err := json.Unmarshal(value, &sibling); err != nil {
			return nil, version, fmt.Errorf("board %q: %w", board, err)
		}
		all.merge(sibling)
	}
	return all, version, nil
}

// save merges batch into the stored scores, and returns the result. It is safe to repeat.
func (db database) save(ctx context.Context, board string, batch scores) (scores, error) {
	all, version, err := db.load(ctx, board)
	if err != nil {
		return nil, err
	}
	all.merge(batch)

	value, err := json.Marshal(all)
	if err != nil {
		return nil, err
	}
	if len(value) > replicated.MaxSize {
		// Put would return ErrLimit, which saveFinally retries. No retry can store this board.
		return nil, fmt.Errorf("board %q: its size of %d bytes exceeds the limit of %d", board, len(value), replicated.MaxSize)
	}
	_, err = db.store.Put(ctx, "boards/"+board, version, value)
	return all, err
}

// saveFinally saves the scores of a child that has ended. No timer will try again, so it retries until the node closes.
func (db database) saveFinally(board string, batch scores) {
	_, err := db.save(context.Background(), board, batch)
	for isTemporary(err) && db.pause(time.Second) {
		_, err = db.save(context.Background(), board, batch)
	}
	if err != nil {
		log.Printf("the last scores of board %q are lost: %v", board, err)
	}
}

// isTemporary reports whether a failed save may succeed if it is repeated. ErrLimit means that the save has raced with
// another, and that the two siblings are too large together. The next save merges them into one value.
func isTemporary(err error) bool {
	return errors.Is(err, replicated.ErrUnavailable) || errors.Is(err, replicated.ErrLimit)
}

// pause waits for d, and reports false if the node closes first.
func (db database) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-db.node.Kernel().Done():
		return false
	}
}
