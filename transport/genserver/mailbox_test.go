package genserver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A held server blocks in its "hold" handler until release is called, so messages accumulate in its mailbox.
type held struct {
	*genserver.Server
	log     log[string]
	seen    log[genserver.Observation]
	release func()
}

func hold(p *place, box genserver.Mailbox) *held {
	p.t.Helper()
	h := new(held)
	release := make(chan struct{})
	h.release = sync.OnceFunc(func() { close(release) })
	h.Server = p.start("srv", func(_ context.Context, s *genserver.Server) error {
		s.Observe(h.seen.add)
		genserver.Handle(s, "hold", func(context.Context, genserver.From, any) (int, error) {
			<-release
			return 0, nil
		})
		genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, v string) (string, error) {
			h.log.add(v)
			return v, nil
		})
		return s.SetMailbox(box)
	})
	p.t.Cleanup(h.release)
	if err := cast(p, "srv", "hold", nil); err != nil {
		p.t.Fatal(err)
	}
	settle()
	return h
}

// lost returns the number of lost messages reported to the observer, by error text.
func (h *held) lost() map[string]int {
	counts := make(map[string]int)
	for _, o := range h.seen.list() {
		if o.Lost {
			counts[o.Err.Error()]++
		}
	}
	return counts
}

func letters(n int) []string {
	var all []string
	for i := range n {
		all = append(all, string(rune('a'+i)))
	}
	return all
}

// Each policy receives six casts and a call in a mailbox that holds three messages, limited by count or by bytes.
func TestMailboxPolicies(t *testing.T) {
	tests := []struct {
		name    string
		policy  genserver.Policy
		handled []string
		errs    []error // results of the casts, for a local sender
		call    error
		lost    map[error]int
	}{
		{
			"reject", genserver.Reject, []string{"aaaa", "bbbb", "cccc"},
			[]error{nil, nil, nil, transport.ErrOverload, transport.ErrOverload, transport.ErrOverload}, transport.ErrOverload,
			map[error]int{transport.ErrOverload: 4},
		},
		{
			"drop newest", genserver.DropNewest, []string{"aaaa", "bbbb", "cccc"},
			[]error{nil, nil, nil, transport.ErrDropped, transport.ErrDropped, transport.ErrDropped}, transport.ErrDropped,
			map[error]int{transport.ErrDropped: 4},
		},
		{
			"drop oldest", genserver.DropOldest, []string{"eeee", "ffff", "call"},
			[]error{nil, nil, nil, nil, nil, nil}, nil,
			map[error]int{transport.ErrDropped: 4},
		},
	}
	for _, tt := range tests {
		for bound, box := range map[string]genserver.Mailbox{"len": {Len: 3}, "bytes": {Len: -1, Bytes: 15}} {
			t.Run(tt.name+"/"+bound, func(t *testing.T) {
				everywhere(t, func(p *place) {
					remote := p.here != p.there
					box.Policy = tt.policy
					h := hold(p, box)
					for i, letter := range letters(6) {
						err := cast(p, "srv", "put", strings.Repeat(letter, 4))
						if remote { // the loss is reported by an event instead
							want(p.t, err, nil)
						} else {
							want(p.t, err, tt.errs[i])
						}
						settle()
					}
					end := make(chan error, 1)
					go func() {
						_, err := call[string](p, "srv", "put", "call")
						end <- err
					}()
					settle()
					h.release()
					want(p.t, <-end, tt.call)
					if got := h.log.list(); !slices.Equal(got, tt.handled) {
						p.t.Errorf("handled %v, want %v", got, tt.handled)
					}
					total := 0
					for err, n := range tt.lost {
						if got := h.lost()[err.Error()]; got != n {
							p.t.Errorf("the observer was told of %d losses as %v, want %d", got, err, n)
						}
						total += n
					}
					if s := h.Stats(); int(s.Overloads+s.Dropped) != total {
						p.t.Errorf("stats are %+v, want %d losses", s, total)
					}
					if remote {
						casts := total
						if tt.call != nil {
							casts--
						}
						reported := 0
						for _, n := range p.dropped("a", "srv") {
							reported += n
						}
						if reported != casts {
							p.t.Errorf("the sender was told of %v, want %d casts", p.dropped("a", "srv"), casts)
						}
					}
				})
			})
		}
	}
}

// A call that is evicted from the mailbox must fail immediately.
func TestDroppedCallsFailAtOnce(t *testing.T) {
	everywhere(t, func(p *place) {
		hold(p, genserver.Mailbox{Len: 1, Policy: genserver.DropOldest})
		end := make(chan error, 1)
		go func() {
			_, err := call[string](p, "srv", "put", "a")
			end <- err
		}()
		settle()
		start := time.Now()
		if err := cast(p, "srv", "put", "b"); err != nil {
			p.t.Fatal(err)
		}
		err := <-end
		took(p.t, start, 0)
		want(p.t, err, transport.ErrDropped)
		if !transport.NotDelivered(err) {
			p.t.Errorf("%v was delivered", err)
		}
	})
}

// Messages that block on a full mailbox must all arrive, in order.
func TestBlockedSendersKeepTheirOrder(t *testing.T) {
	for name, box := range map[string]genserver.Mailbox{"len": {Len: 1}, "more": {Len: 5}, "bytes": {Bytes: 7}} {
		t.Run(name, func(t *testing.T) {
			everywhere(t, func(p *place) {
				h := hold(p, box)
				var wait sync.WaitGroup
				for _, sender := range []string{"x", "y"} {
					wait.Go(func() {
						for _, letter := range letters(20) {
							if err := cast(p, "srv", "put", sender+letter); err != nil {
								p.t.Error(err)
							}
						}
						if _, err := call[string](p, "srv", "put", sender+"."); err != nil {
							p.t.Error(err)
						}
					})
				}
				elapse(time.Second)
				if got := h.Stats().Waiting; got > 5 {
					p.t.Errorf("%d messages wait, at most 5 may", got)
				}
				h.release()
				wait.Wait()
				by := make(map[byte]string)
				for _, v := range h.log.list() {
					by[v[0]] += v[1:]
				}
				all := strings.Join(letters(20), "") + "."
				if !maps.Equal(by, map[byte]string{'x': all, 'y': all}) {
					p.t.Errorf("arrived %v", by)
				}
				if s := h.Stats(); s.Overloads+s.Dropped > 0 {
					p.t.Errorf("stats are %+v", s)
				}
			})
		})
	}
}

// Casts that a node has acknowledged stay backlogged after their sender disconnects, because the sender considers them delivered.
func TestCastsOutliveTheirConnection(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["b"]}
		h := hold(p, genserver.Mailbox{Len: 1})
		for _, letter := range letters(5) {
			if err := cast(p, "srv", "put", letter); err != nil {
				p.t.Fatal(err)
			}
		}
		settle()
		w.nodes["a"].Abort()
		settle()
		h.release()
		if got := h.log.list(); !slices.Equal(got, letters(5)) {
			p.t.Errorf("handled %v", got)
		}
	})
}

// A call that timed out in the kernel's backlog must not be handled once the mailbox has space.
func TestExpiredBackloggedCallsAreNotHandled(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["b"]}
		h := hold(p, genserver.Mailbox{Len: 1})
		const n = 20
		ends := make(chan error, n)
		for i := range n {
			go func() {
				ctx, cancel := context.WithTimeout(p.t.Context(), time.Second+time.Duration(i)*time.Millisecond)
				defer cancel()
				_, err := genserver.Call[string](ctx, p.here, "srv@b", "put", "late")
				ends <- err
			}()
		}
		settle()
		w.net.Hold("a", "b") // so that no CANCEL arrives
		elapse(2 * time.Second)
		for range n {
			want(p.t, <-ends, transport.ErrTimeout)
		}
		h.release()
		settle()
		if got := h.log.list(); len(got) > 0 {
			p.t.Errorf("%d calls were handled", len(got))
		}
		w.net.Heal("a", "b")
		if got, err := call[string](p, "srv", "put", "x"); got != "x" || err != nil {
			p.t.Errorf("after that put is answered by %q, %v", got, err)
		}
	})
}

// A new sender must not overtake blocked senders, even if the mailbox has free space.
func TestBlockedSendersAreNotOvertaken(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		var l log[string]
		step := make(chan struct{})
		s := p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, v string) (bool, error) {
				<-step
				l.add(v)
				return true, nil
			})
			return s.SetMailbox(genserver.Mailbox{Len: 8})
		})
		var wait sync.WaitGroup
		for _, letter := range letters(14) {
			wait.Go(func() {
				if err := cast(p, "srv", "put", letter); err != nil {
					p.t.Error(err)
				}
			})
			settle()
			if letter == "k" { // two senders are blocked; one step frees a slot, too few to wake them
				step <- struct{}{}
				settle()
			}
		}
		for range 2 {
			step <- struct{}{}
			settle()
		}
		if got := s.Stats(); got.Waiting != 7 { // a quarter became free, so two blocked senders got in; then one more was handled
			p.t.Errorf("stats are %+v", got)
		}
		close(step)
		wait.Wait()
		if got := l.list(); !slices.Equal(got, letters(14)) {
			p.t.Errorf("handled %v", got)
		}
	})
}

// A full mailbox must admit senders fairly. Neither another node nor local senders may starve a node.
func TestBlockedSendersTakeTurns(t *testing.T) {
	for _, tt := range []struct {
		other string
		size  int // of node a's messages
	}{{"b", 0}, {"c", 0}, {"b", 2000}, {"c", 2000}} {
		t.Run(fmt.Sprint(tt.other, tt.size), func(t *testing.T) {
			other, says := tt.other, map[string][]byte{"a": make([]byte, tt.size)}
			bubble(t, func(w *world) {
				w.node("c", nil)
				w.know("c", "b")
				var l log[string]
				s := start(w, w.nodes["b"], "srv", func(_ context.Context, s *genserver.Server) error {
					genserver.Handle(s, "put", func(_ context.Context, from genserver.From, _ any) (bool, error) {
						elapse(time.Millisecond)
						l.add(from.Node())
						return true, nil
					})
					return s.SetMailbox(genserver.Mailbox{Len: 8, Bytes: 1000})
				})
				var wait sync.WaitGroup
				for _, node := range []string{"a", other} {
					for range 10 {
						wait.Go(func() {
							for range 30 {
								if err := genserver.Cast(w.t.Context(), w.nodes[node], "srv@b", "put", says[node]); err != nil {
									w.t.Error(err)
								}
							}
						})
					}
				}
				elapse(200 * time.Millisecond)
				counts := make(map[string]int)
				for _, node := range l.list() {
					counts[node]++
				}
				if counts["a"] < 10 || counts[other] < 10 {
					w.t.Errorf("handled by then: %v", counts)
				}
				wait.Wait()
				if err := s.Stop(w.t.Context()); err != nil {
					w.t.Error(err)
				}
			})
		})
	}
}

// When a node's turn comes, its backlogged call may have expired. That must not block the senders behind it.
func TestUnusedTurnIsPassedOn(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["b"]}
		h := hold(p, genserver.Mailbox{Len: 1})
		send := func(node string, limit time.Duration, value string) {
			ctx, cancel := context.WithTimeout(w.t.Context(), limit)
			go func() {
				defer cancel()
				genserver.Call[string](ctx, w.nodes[node], "srv@b", "put", value)
			}()
			settle()
		}
		send("b", time.Second, "in the mailbox")
		send("a", time.Second, "with the kernel")
		send("b", time.Minute, "x")
		elapse(2 * time.Second)
		h.release()
		if got := h.log.list(); !slices.Equal(got, []string{"x"}) {
			w.t.Errorf("handled %q", got)
		}
	})
}

// Messages that are blocked when the policy changes are still admitted once the mailbox has space.
func TestBlockedSendersSurvivePolicyChange(t *testing.T) {
	for _, policy := range []genserver.Policy{genserver.Reject, genserver.DropNewest, genserver.DropOldest} {
		bubble(t, func(w *world) {
			w.node("c", nil)
			w.know("c", "b")
			p := &place{w, w.nodes["b"], w.nodes["b"]}
			h := hold(p, genserver.Mailbox{Len: 4})
			for i, node := range []string{"b", "b", "b", "b", "a", "c"} {
				if err := genserver.Cast(w.t.Context(), w.nodes[node], "srv@b", "put", letters(6)[i]); err != nil {
					w.t.Fatal(err)
				}
				settle()
			}
			if err := h.SetMailbox(genserver.Mailbox{Len: 4, Policy: policy}); err != nil {
				w.t.Fatal(err)
			}
			h.release()
			if got := h.log.list(); !slices.Equal(got, letters(6)) {
				w.t.Errorf("policy %d: handled %v", policy, got)
			}
		})
	}
}

// New messages must not starve a sender that has been blocked since before the policy changed.
func TestBlockedSendersAreNotStarvedAfterPolicyChange(t *testing.T) {
	for _, policy := range []genserver.Policy{genserver.Reject, genserver.DropNewest, genserver.DropOldest} {
		for _, node := range []string{"a", "b"} {
			bubble(t, func(w *world) { overtake(w, node, policy) })
		}
	}
}

// overtake blocks a cast from node on a full mailbox of b, changes the policy, and then sends a new message for each one handled.
// The blocked cast must be handled eventually.
func overtake(w *world, node string, policy genserver.Policy) {
	turn, handled := make(chan struct{}), make(map[string]bool)
	s := (&place{w, w.nodes["b"], w.nodes["b"]}).start("srv", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, v string) (bool, error) {
			<-turn
			handled[v] = true
			return true, nil
		})
		return s.SetMailbox(genserver.Mailbox{Len: 16})
	})
	put := func(node, v string) error { return genserver.Cast(w.t.Context(), w.nodes[node], "srv@b", "put", v) }
	for range 17 {
		if err := put("b", "first"); err != nil {
			w.t.Fatal(err)
		}
		settle()
	}
	go put(node, "waits")
	settle()
	if err := s.SetMailbox(genserver.Mailbox{Len: 16, Policy: policy}); err != nil {
		w.t.Fatal(err)
	}
	for range 100 {
		turn <- struct{}{}
		settle()
		put("b", "new") // may be rejected
	}
	if !handled["waits"] {
		w.t.Errorf("policy %d: a message of %s that waited was not handled while a hundred others were", policy, node)
	}
	s.Kill()
	close(turn)
}

// A stopping server drains its mailbox, even if a handler pauses it.
func TestStopDrainsDespitePause(t *testing.T) {
	everywhere(t, func(p *place) {
		var handled log[string]
		s := p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, v string) (bool, error) {
				elapse(time.Second)
				s.Pause()
				handled.add(v)
				return true, nil
			})
			return nil
		})
		for _, letter := range letters(3) {
			if err := cast(p, "srv", "put", letter); err != nil {
				p.t.Fatal(err)
			}
		}
		settle()
		if err := s.Stop(p.t.Context()); err != nil {
			p.t.Fatal(err)
		}
		if got := handled.list(); !slices.Equal(got, letters(3)) {
			p.t.Errorf("handled %q", got)
		}
	})
}

// Like casts, calls that are still queued when a server is killed are counted and reported to its observer.
func TestQueuedCallsAreCountedOnKill(t *testing.T) {
	everywhere(t, func(p *place) {
		h := hold(p, genserver.Mailbox{})
		for _, limit := range []time.Duration{time.Second, time.Minute} {
			ctx, cancel := context.WithTimeout(p.t.Context(), limit)
			go func() {
				defer cancel()
				genserver.Call[string](ctx, p.here, p.ref("srv"), "put", "x")
			}()
		}
		elapse(2 * time.Second)
		h.Kill()
		h.release()
		settle()
		if got := h.Stats(); got.Expired != 1 || got.Unhandled != 1 || len(h.lost()) != 2 {
			p.t.Errorf("%d expired, %d unhandled, the observer was told %v", got.Expired, got.Unhandled, h.lost())
		}
	})
}

// The trace of a remote message uses memory too, so it counts toward the mailbox's bytes.
func TestTracesCountForTheMailbox(t *testing.T) {
	bubble(t, func(w *world) {
		h := hold(&place{w, w.nodes["b"], w.nodes["b"]}, genserver.Mailbox{})
		trace := make(map[string]string)
		for i := range 300 {
			trace[strconv.Itoa(i)] = ""
		}
		if err := genserver.Cast(genserver.WithTrace(w.t.Context(), trace), w.nodes["a"], "srv@b", "put", "x"); err != nil {
			w.t.Fatal(err)
		}
		settle()
		if got := h.Stats().Bytes; got < 300*64 {
			w.t.Errorf("a trace of %d pairs counts for %d bytes", len(trace), got)
		}
	})
}

func TestUrgentMessagesAreDroppedLast(t *testing.T) {
	everywhere(t, func(p *place) {
		h := hold(p, genserver.Mailbox{Len: 2, Policy: genserver.DropOldest})
		for _, letter := range letters(5) {
			m := genserver.Message{Ref: p.ref("srv"), Event: "put", Value: letter, Urgent: letter == "a" || letter == "e"}
			if err := genserver.Send(p.t.Context(), p.here, m); err != nil {
				p.t.Fatal(err)
			}
			settle()
		}
		h.release()
		if got := h.log.list(); !slices.Equal(got, []string{"a", "e"}) {
			p.t.Errorf("handled %v", got)
		}
	})
}

// A cast that times out just as space becomes free is either rejected or handled, never both.
func TestTimedOutCastsAreNotHandled(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		both := make(map[bool]int)
		for range 200 {
			h := hold(p, genserver.Mailbox{Len: 1})
			if err := cast(p, "srv", "put", "a"); err != nil {
				p.t.Fatal(err)
			}
			time.AfterFunc(5*time.Second, h.release)
			err := cast(p, "srv", "put", "b")
			handled := slices.Contains(h.log.list(), "b")
			if handled != (err == nil) {
				p.t.Fatalf("handled: %v, error: %v", handled, err)
			}
			both[handled]++
			h.Kill()
		}
		if len(both) != 2 {
			p.t.Errorf("it always ended the same way: %v", both)
		}
	})
}

func TestBlockedSendersTimeOut(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		h := hold(p, genserver.Mailbox{Len: 1})
		if err := cast(p, "srv", "put", "a"); err != nil {
			p.t.Fatal(err)
		}
		start := time.Now()
		want(p.t, cast(p, "srv", "put", "b"), transport.ErrOverload)
		took(p.t, start, 5*time.Second)
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
		defer cancel()
		err := genserver.Cast(ctx, p.here, "srv", "put", "c")
		want(p.t, err, transport.ErrOverload)
		took(p.t, start, 6*time.Second)
		if n := h.Stats().Overloads; n != 2 {
			p.t.Errorf("%d casts are counted that there was no room for, want 2", n)
		}
		_, err = genserver.Call[string](ctx, p.here, "srv", "put", "d")
		want(p.t, err, transport.ErrTimeout)
		_, err = call[string](p, "srv", "put", "e")
		want(p.t, err, transport.ErrTimeout)
		took(p.t, start, 11*time.Second)
		h.release()
		if _, err = call[string](p, "srv", "put", "f"); err != nil {
			p.t.Fatal(err)
		}
		if got := h.log.list(); !slices.Equal(got, []string{"a", "f"}) {
			p.t.Errorf("handled %v", got)
		}
	})
}

// A message that times out while queued or blocked is reported to the observer as lost.
func TestTimedOutMessagesAreObserved(t *testing.T) {
	everywhere(t, func(p *place) {
		h := hold(p, genserver.Mailbox{Len: 1})
		send := func(f func(ctx context.Context) error) {
			ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
			defer cancel()
			if err := f(ctx); err == nil {
				p.t.Error("it did not fail")
			}
			settle()
		}
		ask := func(ctx context.Context) error {
			_, err := genserver.Call[string](ctx, p.here, p.ref("srv"), "put", "a")
			return err
		}
		send(ask) // in the mailbox
		want(p.t, cast(p, "srv", "put", "takes its place"), nil)
		wants := map[string]int{transport.ErrTimeout.Error(): 1}
		if p.here == p.there { // remote messages would wait in the kernel instead
			send(ask)
			send(func(ctx context.Context) error { return genserver.Cast(ctx, p.here, p.ref("srv"), "put", "b") })
			wants[transport.ErrTimeout.Error()]++
			wants[transport.ErrOverload.Error()+": "+transport.ErrTimeout.Error()]++
		}
		h.release()
		got := h.lost()
		if n := got[transport.ErrCanceled.Error()]; p.here != p.there && n > 0 { // the caller's CANCEL arrived before the deadline
			delete(got, transport.ErrCanceled.Error())
			got[transport.ErrTimeout.Error()] += n
		}
		if !maps.Equal(got, wants) {
			p.t.Errorf("the observer was told of %v, want %v", got, wants)
		}
		if got := h.Stats(); int(got.Expired) != wants[transport.ErrTimeout.Error()] || got.Handled != 2 {
			p.t.Errorf("stats are %+v", got)
		}
	})
}

// The messages of senders that timed out must be freed even while the server hangs.
func TestTimedOutSendersAreFreed(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		hold(p, genserver.Mailbox{Len: 1})
		if err := cast(p, "srv", "put", "a"); err != nil {
			p.t.Fatal(err)
		}
		const n = 1000
		var freed atomic.Int32
		for i := range n {
			ctx, cancel := context.WithTimeout(p.t.Context(), time.Millisecond)
			o := &order{Notes: make([]string, 100)}
			runtime.AddCleanup(o, func(int) { freed.Add(1) }, 0)
			if i%2 == 0 {
				want(p.t, genserver.Cast(ctx, p.here, "srv", "put", o), transport.ErrOverload)
			} else {
				_, err := genserver.Call[string](ctx, p.here, "srv", "put", o)
				want(p.t, err, transport.ErrTimeout)
			}
			cancel()
		}
		collect()
		if got := freed.Load(); got < n/2 { // the rest arrived since the wait queue last grew
			p.t.Errorf("%d messages of %d are free", got, n)
		}
	})
}

func TestBlockedSendersLearnThatTheServerStops(t *testing.T) {
	everywhere(t, func(p *place) {
		h := hold(p, genserver.Mailbox{Len: 1})
		ends := make(chan error, 3)
		send := func(event string) {
			go func() {
				_, err := call[string](p, "srv", event, "x")
				ends <- err
			}()
			settle()
		}
		send("put")
		send("put")
		if p.here == p.there {
			go func() { ends <- cast(p, "srv", "put", "x") }()
		} else {
			send("put")
		}
		settle()
		start := time.Now()
		h.Kill()
		for range 3 {
			err := <-ends
			want(p.t, err, transport.ErrNoServer)
		}
		took(p.t, start, 0)

		h = hold(p, genserver.Mailbox{Len: 1})
		send("put") // it waits in the mailbox, and Stop lets it be handled
		send("put")
		start = time.Now()
		go h.Stop(p.t.Context())
		want(p.t, <-ends, transport.ErrNoServer)
		took(p.t, start, 0)
		h.release()
		want(p.t, <-ends, nil)
	})
}

// A server that casts to its own full mailbox must fail instead of deadlocking.
func TestCastToSelfDoesNotBlock(t *testing.T) {
	everywhere(t, func(p *place) {
		s := p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "fill", func(ctx context.Context, _ genserver.From, _ any) (int, error) {
				for n := 0; ; n++ {
					if err := genserver.Cast(ctx, s.Kernel(), "srv", "none", n); err != nil {
						if !errors.Is(err, transport.ErrOverload) {
							return n, err
						}
						return n, nil
					}
				}
			})
			return s.SetMailbox(genserver.Mailbox{Len: 4})
		})
		start := time.Now()
		if n, err := call[int](p, "srv", "fill", nil); n != 4 || err != nil {
			p.t.Errorf("%d casts were taken, %v", n, err)
		}
		took(p.t, start, 0)
		if n := s.Stats().Overloads; n != 1 {
			p.t.Errorf("%d casts are counted that there was no room for, want 1", n)
		}
	})
}

// A stopping server accepts no new messages, even if its mailbox has space.
func TestACastToItselfFailsWhenItStops(t *testing.T) {
	everywhere(t, func(p *place) {
		p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "stop", func(ctx context.Context, _ genserver.From, _ any) (bool, error) {
				err := s.Stop(ctx)
				if err == nil {
					err = genserver.Cast(ctx, s.Kernel(), "srv", "none", nil)
				}
				return errors.Is(err, transport.ErrNoServer), nil
			})
			return nil
		})
		if got, err := call[bool](p, "srv", "stop", nil); !got || err != nil {
			p.t.Errorf("the cast fails with ErrNoServer: %v, %v", got, err)
		}
	})
}

func TestAMessageLargerThanTheMailboxIsTakenAlone(t *testing.T) {
	everywhere(t, func(p *place) {
		for _, policy := range []genserver.Policy{genserver.Block, genserver.Reject, genserver.DropOldest, genserver.DropNewest} {
			h := hold(p, genserver.Mailbox{Bytes: 10, Policy: policy})
			large := strings.Repeat("x", 100)
			if err := cast(p, "srv", "put", large); err != nil {
				p.t.Fatal(err)
			}
			settle()
			h.release()
			if got := h.log.list(); !slices.Equal(got, []string{large}) {
				p.t.Errorf("policy %d: handled %d messages", policy, len(got))
			}
			h.Kill()
		}
	})
}

func TestUrgentMessagesOvertake(t *testing.T) {
	everywhere(t, func(p *place) {
		h := hold(p, genserver.Mailbox{})
		for i, letter := range letters(6) {
			m := genserver.Message{Ref: p.ref("srv"), Event: "put", Value: letter, Urgent: i%2 == 1}
			if err := genserver.Send(p.t.Context(), p.here, m); err != nil {
				p.t.Fatal(err)
			}
		}
		settle()
		h.release()
		if got := h.log.list(); !slices.Equal(got, []string{"b", "d", "f", "a", "c", "e"}) {
			p.t.Errorf("handled %v", got)
		}
	})
}

// An urgent message overtakes even the batch that the server has already dequeued.
func TestUrgentMessagesOvertakeTheCurrentBatch(t *testing.T) {
	everywhere(t, func(p *place) {
		var l log[string]
		step := make(chan struct{})
		s := p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, v string) (bool, error) {
				<-step
				l.add(v)
				return true, nil
			})
			return nil
		})
		s.Pause()
		for _, letter := range letters(4) {
			if err := cast(p, "srv", "put", letter); err != nil {
				p.t.Fatal(err)
			}
		}
		settle()
		s.Resume()
		step <- struct{}{}
		settle()
		m := genserver.Message{Ref: p.ref("srv"), Event: "put", Value: "!", Urgent: true}
		if err := genserver.Send(p.t.Context(), p.here, m); err != nil {
			p.t.Fatal(err)
		}
		settle()
		close(step)
		if got := l.list(); !slices.Equal(got, []string{"a", "b", "!", "c", "d"}) {
			p.t.Errorf("handled %v", got)
		}
	})
}

// The mailbox's limits include the dequeued batch, so each handled message frees exactly one slot.
func TestMailboxCountsTheCurrentBatch(t *testing.T) {
	everywhere(t, func(p *place) {
		step := make(chan struct{})
		s := p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "put", func(context.Context, genserver.From, string) (bool, error) {
				<-step
				return true, nil
			})
			return s.SetMailbox(genserver.Mailbox{Len: 4, Policy: genserver.Reject})
		})
		s.Pause()
		put := func() {
			if err := cast(p, "srv", "put", "x"); err != nil && p.here != p.there {
				p.t.Fatal(err)
			}
			settle()
		}
		for range 6 {
			put()
		}
		if got := s.Stats(); got.Waiting != 4 || got.Overloads != 2 || got.Bytes < 4 {
			p.t.Fatalf("stats are %+v", got)
		}
		s.Resume()
		settle()
		for n := range 3 { // one runs, and three wait
			put()
			put()
			if got := s.Stats(); got.Waiting != 4 || int(got.Overloads) != 3+n {
				p.t.Fatalf("stats are %+v after %d steps", got, n)
			}
			step <- struct{}{}
			settle()
		}
		close(step)
		settle()
		if got := s.Stats(); got.Waiting != 0 || got.Bytes != 0 {
			p.t.Errorf("stats are %+v in the end", got)
		}
	})
}

// A tick is skipped while the previous one is still queued.
func TestTicksDoNotPileUp(t *testing.T) {
	bubble(t, func(w *world) {
		var l log[int]
		s := start(w, w.nodes["a"], "srv", func(ctx context.Context, s *genserver.Server) error {
			s.Every(time.Second, "put", 1)
			return recorder(&l, nil)(ctx, s)
		})
		elapse(2500 * time.Millisecond)
		s.Pause()
		elapse(time.Minute)
		s.Resume()
		if got := len(l.list()); got != 3 {
			w.t.Errorf("%d ticks, want 2 and the one that waited", got)
		}
	})
}

// Handled messages must be freed even while more are queued behind them.
func TestHandledMessagesAreFreed(t *testing.T) {
	everywhere(t, func(p *place) {
		const n = 1000
		gate := make(chan int)
		var freed atomic.Int32
		s := p.start("srv", func(_ context.Context, s *genserver.Server) error {
			count := 0
			genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, v *order) (bool, error) {
				runtime.AddCleanup(v, func(int) { freed.Add(1) }, 0)
				if count++; count == n/2 {
					<-gate
				}
				return true, nil
			})
			return nil
		})
		s.Pause()
		for range n {
			if err := cast(p, "srv", "put", &order{Notes: make([]string, 10)}); err != nil {
				p.t.Fatal(err)
			}
		}
		settle()
		s.Resume()
		settle()
		got := 0
		for range 200 { // cleanups run a while after a collection
			runtime.GC()
			if got = int(freed.Load()); got >= n/2-260 {
				break
			}
		}
		if got < n/2-260 {
			p.t.Errorf("%d of %d messages that were handled are free", got, n/2)
		}
		close(gate)
	})
}

// Unknown event names from other nodes must not be retained.
func TestUnknownEventNamesAreNotRetained(t *testing.T) {
	k := loopback(t, "a")
	s, err := genserver.Start(k, "srv", func(_ context.Context, s *genserver.Server) error {
		return s.SetMailbox(genserver.Mailbox{Len: -1})
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	service, _ := k.Lookup("srv")
	send := func(from, to int) {
		for n := from; n < to; n++ {
			body := append([]byte{0x82, 0x78, 200}, bytes.Repeat([]byte("x"), 200)...)
			copy(body[3:], fmt.Sprint(n))
			service.Deliver(&transport.Delivery{From: "b", Body: append(body, 0xf6)})
		}
		if _, err := genserver.Call[any](t.Context(), k, "srv", "x", nil); !errors.Is(err, transport.ErrNoHandler) {
			t.Fatal(err)
		}
	}
	send(0, 20_000)
	before := heap()
	send(20_000, 40_000)
	if grown := heap() - before; grown > 2<<20 {
		t.Errorf("20,000 events made the heap grow by %d bytes", grown)
	}
}
