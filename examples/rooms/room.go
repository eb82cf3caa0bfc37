package main

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	maxLineBytes = 2000
	maxPageBytes = 8 << 10 // every post writes the open page, so this bounds its cost
)

// A Room holds the open page of a history. The earlier pages are entities of the kind pages.
type Room struct {
	Page  int // the number of the open page, from 0
	Lines []string
}

type none = struct{}

var (
	post     = entity.Method[string, none]{Kind: "room", Name: "post"}
	openPage = entity.View[none, Room]{Kind: "room", Name: "openPage"}
	archive  = entity.Method[[]string, none]{Kind: "page", Name: "archive"}
)

var rooms = entity.Kind[Room]{Name: "room", Handlers: []entity.Handler[Room]{
	entity.Handle(post, handlePost),
	entity.HandleView(openPage, func(_ context.Context, room *Room, _ none) (Room, error) {
		return *room, nil
	}),
}}

// Each page gets exactly one message, so the order of the messages does not matter.
var pages = entity.Kind[[]string]{Name: "page", Handlers: []entity.Handler[[]string]{
	entity.Handle(archive, func(_ context.Context, tx *entity.Tx[[]string], lines []string) (none, error) {
		*tx.State = lines
		return none{}, nil
	}),
}}

func handlePost(_ context.Context, tx *entity.Tx[Room], line string) (none, error) {
	room := tx.State
	if size(room.Lines) >= maxPageBytes {
		archive.Send(tx, pageKey(tx.Key(), room.Page), room.Lines)
		*room = Room{Page: room.Page + 1}
	}
	room.Lines = append(room.Lines, line)
	return none{}, nil
}

// size estimates the encoded size of lines, each of which has a header of up to 3 bytes.
func size(lines []string) int {
	total := 0
	for _, line := range lines {
		total += 3 + len(line)
	}
	return total
}

func pageKey(name string, page int) string { return fmt.Sprintf("%s/%d", name, page) }

// readPage returns a page that its room has closed. Such a page is empty only while its message
// is in flight, so readPage waits for that.
func readPage(ctx context.Context, node *membership.Cluster, name string, page int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		lines, err := pages.Get(ctx, node, pageKey(name, page))
		if err != nil || len(lines) > 0 {
			return lines, err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
