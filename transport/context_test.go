package transport_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Every blocking operation returns ErrTimeout or ErrCanceled when its context ends.
func TestContextErrorsMapToPackageErrors(t *testing.T) {
	long := transport.Message{Body: make([]byte, 1<<20)} // more than may be sent without credit
	waits := map[string]func(context.Context, *transport.Kernel) error{
		"ping": func(ctx context.Context, k *transport.Kernel) error {
			_, err := k.Ping(ctx, "b")
			return err
		},
		"call": func(ctx context.Context, k *transport.Kernel) error {
			_, err := k.Call(ctx, "b", "box", transport.Message{})
			return err
		},
		"long call": func(ctx context.Context, k *transport.Kernel) error {
			_, err := k.Call(ctx, "b", "box", long)
			return err
		},
		"long cast": func(ctx context.Context, k *transport.Kernel) error { return k.Cast(ctx, "b", "box", long) },
	}
	for name, wait := range waits {
		bubble(t, func(w *world) {
			a := w.start("a", nil)
			record(w, w.start("b", nil), "box", -1)
			w.connect(a, "b")
			w.net.Set("a", "b", transporttest.Faults{Buffer: 4 << 20})
			w.net.Set("b", "a", transporttest.Faults{Hold: true}) // b receives everything, but its replies are held
			defer w.net.Heal("a", "b")

			late, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			if err := wait(late, a); !errors.Is(err, transport.ErrTimeout) {
				t.Errorf("%s: its deadline passes: %v, want %v", name, err, transport.ErrTimeout)
			}
			given, giveUp := context.WithCancel(context.Background())
			time.AfterFunc(time.Second, giveUp)
			if err := wait(given, a); !errors.Is(err, transport.ErrCanceled) {
				t.Errorf("%s: its caller gives up: %v, want %v", name, err, transport.ErrCanceled)
			}
		})
	}
}

// Connect times out while an existing connection is still flushing queued casts. The error must name the address.
func TestConnectTimeoutNamesTheAddress(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		w.net.Host("b")
		a.Know("b", "b:1")
		for range 10 {
			if err := a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 60<<10)}); err != nil {
				t.Fatal(err)
			}
		}
		record(w, w.start("b", func(c *transport.Config) { c.Window = 256 << 10 }), "box", 0)
		<-time.After(10 * time.Second) // a connects, and fills b's window

		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := a.Connect(ctx, "b:1")
		if !errors.Is(err, transport.ErrTimeout) || !strings.HasPrefix(err.Error(), "transport: connect to b:1: ") {
			t.Errorf("Connect: %v, want an error that names the address", err)
		}
	})
}

// A call whose context is already canceled must not be sent.
func TestCallWithCanceledContextIsNotSent(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		box := record(w, w.start("b", nil), "box", -1)
		w.connect(a, "b")
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_, err := a.Call(ctx, "b", "box", transport.Message{})
		if !errors.Is(err, transport.ErrCanceled) || !transport.NotDelivered(err) {
			t.Errorf("Call: %v, NotDelivered %v, want %v and true", err, transport.NotDelivered(err), transport.ErrCanceled)
		}
		settle()
		if n := len(box.bodies()); n != 0 {
			t.Errorf("%d calls arrived", n)
		}
	})
}
