package genserver_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestRestartingChildDoesNotBlockItsNeighbors(t *testing.T) {
	for name, tt := range map[string]struct {
		backoff transport.Backoff
		init    time.Duration
	}{
		"backoff":             {backoff: transport.Backoff{Min: time.Second}},
		"backoff, slow Init":  {transport.Backoff{Min: time.Second}, 20 * time.Second},
		"slow Init by itself": {init: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				f, d, _ := dependent(w, genserver.Group{Backoff: tt.backoff})
				remote := w.node("remote", nil)
				_, err := remote.Connect(w.t.Context(), "a:1")
				want(w.t, err, nil)
				d.set(tt.init, true)
				f.crash("db")
				const sent = 600 // more than the mailbox and the window hold
				body := make([]byte, 40_000)
				ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
				defer cancel()
				for range sent {
					if err := genserver.Cast(ctx, remote, "db@a", "count", body); err != nil {
						w.t.Fatal(err)
					}
				}
				_, err = genserver.Call[int](w.t.Context(), remote, "z@a", "count", nil)
				want(w.t, err, nil)
				want(w.t, cast(f.place, "db", "count", append(body, body...)), transport.ErrOverload)

				d.set(0, false)
				elapse(time.Minute)
				count, err := call[int](f.place, "db", "count", nil)
				rejected := w.dropped("remote", "db")["overload"]
				if err != nil || rejected == 0 || count-1+rejected != sent {
					w.t.Errorf("of %d casts, %d were handled and %d reported as rejected (%v)", sent, count-1, rejected, err)
				}
			})
		})
	}
}

// The supervisors above have no backoff, and would give up after three attempts.
func TestBackoffCoversTheRestartOfANestedTree(t *testing.T) {
	for depth := 1; depth <= 2; depth++ {
		t.Run(fmt.Sprint("depth ", depth), func(t *testing.T) {
			bubble(t, func(w *world) {
				f := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}
				d := new(dependency)
				g := genserver.Group{
					Backoff:  transport.Backoff{Min: time.Second},
					Children: []genserver.Child{d.behind(f.child("db", 0)), f.child("z", 0)},
				}
				for i := range depth {
					inner := genserver.Child{Name: fmt.Sprint("inner", i), Init: genserver.Supervise(g)}
					g = genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{f.child(fmt.Sprint("x", i), 0), inner}}
				}
				d.set(0, true)
				if _, err := genserver.Start(w.nodes["a"], "sup", genserver.Supervise(g)); err == nil {
					w.t.Fatal("the tree's first start succeeded during an outage")
				}
				d.set(0, false)
				root := f.start("sup", genserver.Supervise(g))
				d.set(0, true)
				f.crash(fmt.Sprint("x", depth-1))
				elapse(time.Minute)
				want(w.t, root.Err(), nil)
				_, err := call[int](f.place, "z", "count", nil)
				want(w.t, err, nil)
				d.set(0, false)
				elapse(5 * time.Second)
				_, err = call[int](f.place, "db", "count", nil)
				want(w.t, err, nil)
			})
		})
	}
}

func TestBackoffGrowsForAChildThatKeepsDying(t *testing.T) {
	bubble(t, func(w *world) {
		var starts atomic.Int32
		child := genserver.Child{Name: "db", Init: func(_ context.Context, s *genserver.Server) error {
			starts.Add(1)
			time.AfterFunc(10*time.Second, s.Kill)
			return nil
		}}
		g := genserver.Group{Backoff: transport.Backoff{Max: 10 * time.Minute}, Children: []genserver.Child{child}}
		start(w, w.nodes["a"], "sup", genserver.Supervise(g))
		elapse(time.Hour)
		// Fourteen starts reach the limit, and each further one waits for at least five minutes.
		if got := starts.Load(); got > 26 {
			w.t.Errorf("got %d starts in an hour, want at most 26", got)
		}
	})
}
