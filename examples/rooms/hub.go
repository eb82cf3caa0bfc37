package main

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// A hub shares one watch among the readers of each room, so a post runs the view once per instance
// instead of once per browser. That is correct only because the view does not depend on its
// caller. A hub is safe for concurrent use.
type hub struct {
	node *membership.Cluster

	mu    sync.Mutex
	feeds map[string]*feed // by room
}

// A feed holds the latest reply of a watch. It queues nothing, so a slow reader delays no other.
type feed struct {
	stop    context.CancelFunc
	readers int // guarded by hub.mu

	mu      sync.Mutex
	room    Room
	changed chan struct{} // closed when room is replaced
}

func newHub(node *membership.Cluster) *hub {
	return &hub{node: node, feeds: make(map[string]*feed)}
}

// join returns the feed of a room. The caller must call leave afterward.
func (h *hub) join(name string) *feed {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.feeds[name]
	if f == nil {
		// The watch outlives the request that starts it.
		ctx, stop := context.WithCancel(context.Background())
		f = &feed{stop: stop, changed: make(chan struct{})}
		h.feeds[name] = f
		go f.run(ctx, h.node, name)
	}
	f.readers++
	return f
}

// leave ends the watch with its last reader, so that the room can become dormant.
func (h *hub) leave(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.feeds[name]
	f.readers--
	if f.readers == 0 {
		f.stop()
		delete(h.feeds, name)
	}
}

// run watches a room until ctx ends. A long outage ends a watch, so run starts another.
func (f *feed) run(ctx context.Context, node *membership.Cluster, name string) {
	for {
		err := f.watch(ctx, node, name)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
			log.Printf("watching room %s again after %q", name, err)
		}
	}
}

func (f *feed) watch(ctx context.Context, node *membership.Cluster, name string) error {
	for room, err := range openPage.Watch(ctx, node, name, none{}) {
		if err != nil {
			return err
		}
		f.publish(room)
	}
	return nil
}

func (f *feed) publish(room Room) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.room = room
	close(f.changed)
	f.changed = make(chan struct{})
}

// latest returns the room, which the caller must not modify, and a channel that its next change closes.
func (f *feed) latest() (Room, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.room, f.changed
}
