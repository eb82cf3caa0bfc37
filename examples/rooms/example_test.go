package main

import (
	"context"
	"errors"
	"os"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

func TestGuidesQuoteTheProgram(t *testing.T) {
	read := func(file string) string {
		return strings.Join(strings.Fields(string(testenv.Must(os.ReadFile(file)))), " ")
	}
	program := read("room.go") + read("hub.go") + read("routes.go")
	guides := read("../../docs/entities/read-and-watch.md") + read("../../docs/entities/keep-a-history.md")
	blocks := regexp.MustCompile("```go (.*?) ```").FindAllStringSubmatch(guides, -1)
	if len(blocks) == 0 {
		t.Error("the guides have no Go block")
	}
	for _, block := range blocks {
		if !strings.Contains(program, block[1]) {
			t.Errorf("the program lacks this block: %s", block[1])
		}
	}
}

func TestCodeOfTheGuides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kind := rooms
		kind.Handlers = []entity.Handler[Room]{
			entity.Handle(post, func(_ context.Context, tx *entity.Tx[Room], line string) (none, error) {
				room := tx.State
				if size(room.Lines) >= maxPageBytes {
					archive.Send(tx, pageKey(tx.Key(), room.Page), room.Lines)
					*room = Room{Page: room.Page + 1}
				}
				room.Lines = append(room.Lines, line)
				return none{}, nil
			}),
			rooms.Handlers[1],
		}
		env := entitytest.Config{Strict: true}.Start(t, kind, pages)
		node, name := env.Node(), "a"
		entitytest.Call(env, post, name, strings.Repeat("x", maxPageBytes))
		entitytest.Call(env, post, name, "hello")
		want := Room{Page: 1, Lines: []string{"hello"}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		read := func(names ...string) ([]Room, error) {
			list, errs := make([]Room, len(names)), make([]error, len(names))
			var wg sync.WaitGroup
			for i, name := range names {
				wg.Go(func() { list[i], errs[i] = rooms.Get(ctx, node, name) })
			}
			wg.Wait()
			return list, errors.Join(errs...)
		}
		if got, err := read(name, "missing"); err != nil || !reflect.DeepEqual(got, []Room{want, {}}) {
			t.Errorf("read %v, %v; want %v and an empty room", got, err, want)
		}

		f := &feed{changed: make(chan struct{})}
		watch := func() error {
			for room, err := range openPage.Watch(ctx, node, name, none{}) {
				if err != nil {
					return err
				}
				f.publish(room)
			}
			return nil
		}
		if err := watch(); !errors.Is(err, context.DeadlineExceeded) || !reflect.DeepEqual(f.room, want) {
			t.Errorf("the watch ended with %v, %v; want %v at the deadline", f.room, err, want)
		}
	})
}
