package replicated

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestServiceStopsTheStoreLast(t *testing.T) {
	store := New(newMemory(nil))
	flushAtStop(t, store, store.Init)
}

func TestServiceStopsASupervisedStoreLast(t *testing.T) {
	store := New(newMemory(nil))
	flushAtStop(t, store, genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: "child", Init: store.Init}}}))
}

// flushAtStop runs a service whose other server writes to the store when it stops.
func flushAtStop(t *testing.T, store *Store, init func(context.Context, *genserver.Server) error) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	flush := func(error) {
		select {
		case <-store.member.Load().life.Done():
		case <-time.After(20 * time.Millisecond):
		}
		if err := store.Set(t.Context(), "k", nil); err != nil {
			t.Errorf("an OnStop function cannot write: %v", err)
		}
	}

	err := service.Run(ctx, service.Config{
		Node: membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()},
		HTTP: "off",
		Servers: map[string]func(context.Context, *genserver.Server) error{
			"kv": init,
			"buffer": func(_ context.Context, s *genserver.Server) error {
				s.OnStop(flush)
				return nil
			},
		},
		OnReady: func(*membership.Cluster) {
			defer stop()
			if err := store.Create(ctx, 1); err != nil {
				t.Error(err)
			}
		},
	})
	if err != nil {
		t.Error(err)
	}
}
