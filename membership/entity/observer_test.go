package entity_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// An observer is a read-only client of node n1.
type observer struct {
	*transport.Kernel
	t *testing.T

	mu      sync.Mutex
	dropped []string // the reasons for which its casts were dropped
}

func newObserver(f *fixture, cookie string) *observer {
	o := &observer{t: f.t}
	var err error
	o.Kernel, err = transport.Start(f.t.Context(), transport.Config{
		ID: "observer", Role: transport.RoleObserver, Cookie: cookie, Network: f.Network().Host("observer"),
		OnEvent: func(e transport.Event) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if e.Kind == transport.Dropped {
				o.dropped = append(o.dropped, e.Reason)
			}
		},
	})
	if err == nil {
		_, err = o.Connect(f.t.Context(), f.Node("n1").Addr())
	}
	if err != nil {
		f.t.Fatal(err)
	}
	return o
}

// answers returns the node's answer to each request about a key, with its delay.
func (o *observer) answers(key string) map[string]string {
	ctx, server := o.t.Context(), protocol.EntityServer("tally", key, "")
	ref := server + "@n1"
	call := func(ref, event string, req any) error {
		_, err := genserver.Call[any](ctx, o, ref, event, req)
		return err
	}
	answers := make(map[string]string)
	for route, ask := range map[string]func() any{
		"call":          func() any { return call(ref, "inc", 0) },
		"unknown event": func() any { return call(ref, "none", 0) },
		"chunked call":  func() any { return call(ref, "inc", make([]byte, 2<<20)) },
		"activation":    func() any { return call(protocol.HostServer("tally")+"@n1", protocol.ActivateEvent, []byte(key)) },
		"busy":          func() any { return call(protocol.HostServer("tally")+"@n1", protocol.BusyEvent, []byte(key)) },
		"stream": func() any {
			_, err := genserver.CallReader[any](ctx, o, ref, "inc", 0, bytes.NewReader([]byte("x")))
			return err
		},
		"malformed call": func() any {
			_, err := o.Call(ctx, "n1", server, transport.Message{Body: []byte{0xff}})
			return err
		},
		"cast": func() any {
			err := genserver.Cast(ctx, o, ref, "inc", 0)
			elapse(time.Second)
			o.mu.Lock()
			defer o.mu.Unlock()
			defer func() { o.dropped = nil }()
			return fmt.Sprint(err, o.dropped)
		},
		"monitor": func() any {
			down := make(chan error, 1)
			defer o.Monitor("n1", server, func(err error) { down <- err })()
			return <-down
		},
		"get": func() any {
			_, err := entity.Admin{Kernel: o, Node: "n1"}.Get(ctx, "tally", key)
			return err
		},
		"servers": func() any {
			servers, err := membership.Operator{Kernel: o, Node: "n1"}.Servers(ctx)
			return fmt.Sprint(err, strings.Contains(fmt.Sprint(servers), key))
		},
	} {
		start := time.Now()
		answer := ask()
		if err, ok := answer.(error); ok && !errors.Is(err, transport.ErrDenied) {
			o.t.Errorf("%s of key %s: got error %v, want ErrDenied", route, key, err)
		}
		answers[route] = strings.ReplaceAll(fmt.Sprint(answer, " after ", time.Since(start).Round(time.Second)), key, "KEY")
	}
	return answers
}

func TestObserverCannotTellWhetherAKeyIsActive(t *testing.T) {
	forVariants(t, allVariants, entity.Kind[tally]{Idle: time.Minute, MaxQueue: 1}, func(t *testing.T, m model, k entity.Kind[tally]) {
		var cookie string
		config := clustertest.Config{Node: func(c *membership.Config) { cookie = c.Cookie }}
		withCluster(t, config, m, 1, k, func(t *testing.T, f *fixture) {
			f.want("n1", "key-dormant", "inc", 1)
			elapse(5 * time.Minute)
			f.want("n1", "key-active", "inc", 1)
			var busy sync.WaitGroup
			defer busy.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for range 2 { // one call runs, and the other fills the mailbox
				busy.Go(func() { f.callContext(ctx, "n1", "key-busy", "sleep", 30_000) })
				elapse(time.Second)
			}
			elapse(2 * time.Second)
			before := f.host("n1").Stats()

			o := newObserver(f, cookie)
			defer o.Close()
			want := o.answers("key-unused")
			for _, key := range []string{"key-dormant", "key-active", "key-busy"} {
				if got := o.answers(key); !maps.Equal(got, want) {
					t.Errorf("answers about %s:\n%q\nabout an unused key:\n%q", key, got, want)
				}
			}
			if s := f.host("n1").Stats(); s.Active != 2 || s.Calls != before.Calls {
				t.Errorf("the observer changed the statistics from %+v to %+v", before, s)
			}
			cancel()
			elapse(time.Minute) // the handlers end
		})
	})
}
