package scenario_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var failuresOfN3 = map[string]func(*world){
	"stopped": func(w *world) { w.Node("n3").Close() },
	"killed":  func(w *world) { w.Kill("n3") },
	"silent":  func(w *world) { w.Partition("n3") },
}

func TestCastsToAFormerMemberAreDropped(t *testing.T) {
	remove := func(id string) func(*world) {
		return func(w *world) { w.ok("remove", w.Node("n2").Remove(w.Context(), id)) }
	}
	exits := []struct {
		name, sender string
		do           func(*world)
	}{
		{"it is removed", "n1", remove("n3")},
		{"it is removed under a client", "web", remove("n3")},
		{"the sender is removed", "n1", remove("n1")},
		{"the sender leaves", "n1", func(w *world) { w.leave("n1") }},
	}
	for name, fail := range failuresOfN3 {
		for _, exit := range exits {
			for _, delay := range []time.Duration{time.Millisecond, time.Minute} {
				t.Run(name+"/"+exit.name+"/"+delay.String(), func(t *testing.T) {
					observed(t, 3, noDisk, func(w *world, a *audience) {
						a.observe(w.AddClient("web"))
						w.WaitAgree()
						sender := a.latest[exit.sender]
						fail(w)
						elapse(delay)
						w.ok("cast", sender.cast("n3", 0, time.Second))
						exit.do(w)
						elapse(time.Minute)

						checkNoneQueued(w, sender)
						if err := sender.cast("n3", 0, time.Second); !errors.Is(err, transport.ErrUnknownNode) {
							w.Errorf("a later cast: got %v, want ErrUnknownNode", err)
						}
					})
				})
			}
		}
	}
}

// A removed node that restarts dials its former members, which thereby learn its address again.
func TestCastsToAFormerMemberThatHasReturnedAreDropped(t *testing.T) {
	for name, fail := range failuresOfN3 {
		t.Run(name, func(t *testing.T) {
			observed(t, 3, func(*membership.Config) {}, func(w *world, a *audience) {
				sender := a.latest["n1"]
				w.Kill("n3")
				w.ok("remove", sender.Remove(w.Context(), "n3"))
				elapse(time.Minute)
				w.Restart("n3")
				elapse(time.Minute)

				// The node is in no ring, but it runs.
				w.ok("cast", sender.cast("n3", 0, time.Second))
				elapse(time.Minute)
				if n := sender.missing(); n != 0 {
					w.Fatalf("%d casts to the running node are missing", n)
				}

				fail(w)
				elapse(time.Minute)
				for range 2 {
					w.ok("cast", sender.cast("n3", 0, time.Second))
					elapse(115 * time.Second) // 90 s, and a dial before and after those
					checkNoneQueued(w, sender)
				}
			})
		})
	}
}

// The table of a standalone node is empty, and a collection deletes the entries of former members.
func TestCastsToAFormerMemberWithoutAnEntryAreDropped(t *testing.T) {
	nothing := func(*world) {}
	leave := func(w *world) { w.leave("n1") }
	remove := func(w *world) { w.ok("remove", w.Node("n2").Remove(w.Context(), "n1")) }
	forget := func(w *world) {
		elapse(time.Minute)
		if w.Node("n1").State().Collections == 0 {
			w.Fatal("the ring has not forgotten n3")
		}
	}
	tests := []struct {
		name, sender, failure string
		before, after         func(*world)  // run before and after the cast
		delay                 time.Duration // between the cast and after
	}{
		{"the sender leaves", "n1", "killed", nothing, leave, 10 * time.Second},
		{"the sender is removed", "n1", "killed", nothing, remove, 10 * time.Second},
		{"the sender leaves before a dial has failed", "n1", "silent", nothing, leave, time.Millisecond},
		{"the sender has left", "n1", "killed", leave, nothing, 0},
		{"the ring forgets it under a client", "web", "killed", nothing, forget, 0},
		{"the ring has forgotten it and the sender leaves", "n1", "killed", forget, leave, 10 * time.Second},
	}
	forgetsSoon := func(c *membership.Config) { c.Dir, c.ForgetAfter = "", 20*time.Second }
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			observed(t, 3, forgetsSoon, func(w *world, a *audience) {
				a.observe(w.AddClient("web"))
				w.WaitAgree()
				sender := a.latest[tt.sender]
				w.leave("n3")
				elapse(5 * time.Second)
				failuresOfN3[tt.failure](w)
				tt.before(w)
				elapse(time.Second)

				w.ok("know", sender.Kernel().Know("n3", "n3:7022"))
				w.ok("cast", sender.cast("n3", 0, time.Second))
				expired := time.After(115 * time.Second) // 90 s, and a dial before and after those
				elapse(tt.delay)
				tt.after(w)
				<-expired
				checkNoneQueued(w, sender)

				w.Heal()
				w.Restart("n3")
				elapse(time.Minute)
				checkLost(w, sender, 1)
			})
		})
	}
}

func TestCastsToOtherNodesKeepWaiting(t *testing.T) {
	// Each function returns the ID of a running node.
	receivers := map[string]func(*world) string{
		"it never was a member": func(w *world) string {
			w.Add("n3")
			w.ok("know", w.Node("n1").Kernel().Know("n3", "n3:7022"))
			w.leave("n1")
			return "n3"
		},
		"it is a member again": func(w *world) string {
			w.leave("n1")
			w.ok("meet", w.Node("n1").Meet(w.Context(), "n2:7022"))
			w.WaitAgree()
			return "n2"
		},
	}
	for name, prepare := range receivers {
		t.Run(name, func(t *testing.T) {
			observed(t, 2, func(*membership.Config) {}, func(w *world, a *audience) {
				sender, id := a.latest["n1"], prepare(w)
				w.Kill(id)
				elapse(time.Minute)

				// The queue of a kept node never expires, and a sparse mesh keeps only some members.
				sender.Kernel().Release(id)
				w.ok("know", sender.Kernel().Know(id, id+":7022"))
				w.ok("cast", sender.cast(id, 0, time.Second))
				elapse(3 * time.Minute)
				if p, _ := sender.Kernel().Peer(id); p.Queued != 1 {
					w.Errorf("%d casts are queued, want 1", p.Queued)
				}
			})
		})
	}
}

// A program may use a removed node as it uses any other node outside the ring.
func TestProgramKeepsReachingAFormerMember(t *testing.T) {
	for name, fail := range failuresOfN3 {
		for outage, lost := range map[time.Duration]int{time.Second: 0, 80 * time.Second: 0, settlesIn: 1} {
			t.Run(name+"/"+outage.String(), func(t *testing.T) {
				observed(t, 3, func(*membership.Config) {}, func(w *world, a *audience) {
					sender := a.latest["n1"]
					w.ok("remove", sender.Remove(w.Context(), "n3"))
					elapse(time.Minute)
					w.ok("know", sender.Kernel().Know("n3", "n3:7022"))

					fail(w)
					elapse(time.Minute)
					for range 20 { // their dials must not count against the cast
						_ = callN3(w, sender, false)
						elapse(time.Second)
					}

					w.ok("cast", sender.cast("n3", 0, time.Second))
					waited := make(chan error, 1)
					go func() { waited <- callN3(w, sender, true) }()
					elapse(outage)
					w.Heal()
					if !a.latest["n3"].runs() {
						w.Restart("n3")
					}
					w.ok("waiting call", <-waited)
					w.ok("later cast", sender.cast("n3", 0, time.Second))
					elapse(time.Minute)
					checkLost(w, sender, lost)
				})
			})
		}
	}
}

// callN3 calls a server that every member has. wait is as in [genserver.Message].
func callN3(w *world, from *observer, wait bool) error {
	ctx, cancel := context.WithTimeout(w.Context(), 10*time.Minute)
	defer cancel()
	m := genserver.Message{Ref: membership.EndpointName + "@n3", Event: "separate", Value: struct{}{}, Wait: wait}
	_, err := genserver.Do[string](ctx, from.Kernel(), m)
	return err
}

// checkNoneQueued checks that a node has delivered or reported all of its casts.
func checkNoneQueued(w *world, sender *observer) {
	w.Helper()
	sender.checkCasts()
	if n := sender.Kernel().Stats().QueuedCasts; n != 0 {
		w.Errorf("%d casts are queued", n)
	}
}

// checkLost checks that the given number of a node's casts were not delivered, and that each was reported once.
func checkLost(w *world, sender *observer, lost int) {
	w.Helper()
	if missing, reported := sender.missing(), sender.reportedFor("app"); missing != lost || reported != lost {
		w.Errorf("%d casts are missing and %d were reported, want %d", missing, reported, lost)
	}
}

// A member that is no neighbor reboots, and a dial fails meanwhile. Nothing dials it afterward, so that error remains.
func TestOldDialErrorDropsNoCastAtAnExit(t *testing.T) {
	for _, senderLeaves := range []bool{true, false} {
		observed(t, 12, func(c *membership.Config) { c.MeshLimit = 10 }, func(w *world, a *audience) {
			slow := transporttest.Faults{DelayMin: 10 * time.Millisecond, DelayMax: 10 * time.Millisecond}
			elapse(40 * time.Second) // idle links close
			sender, nodes := a.latest["n6"], w.Nodes()
			unlinked := func(n *membership.Cluster) bool { return n != sender.Cluster && !sender.isLinkedTo(n.ID()) }
			target := nodes[slices.IndexFunc(nodes, unlinked)].ID()

			w.Node(target).Close()
			w.Partition(target)
			_, _ = genserver.Call[struct{}](w.Context(), sender.Kernel(), "app@"+target, "count", numberedCast{})
			elapse(10 * time.Second)
			w.Heal()
			w.Restart(target)
			elapse(time.Minute)
			w.WaitAgree()

			w.Network().Set("n6", target, slow) // the dial outlasts the exit
			w.ok("cast", sender.cast(target, 0, time.Second))
			if senderLeaves {
				w.leave("n6")
			} else {
				w.leave(target)
			}
			elapse(time.Second)
			if n := sender.missing(); n != 0 {
				w.Errorf("sender leaves: %t: %d casts were not handled", senderLeaves, n)
			}
		})
	}
}

// The link to a removed sender stays open for its monitor or its call, but can carry no further cast.
func TestDrainDoesNotWaitForAFormerMembersOpenLink(t *testing.T) {
	serve := func(c *membership.Cluster) (*genserver.Server, error) {
		server, err := genserver.Start(c.Kernel(), worker, func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "work", func(context.Context, genserver.From, struct{}) (struct{}, error) { return struct{}{}, nil })
			genserver.Handle(s, "poll", func(context.Context, genserver.From, struct{}) (struct{}, error) { return struct{}{}, genserver.Later })
			return nil
		})
		if err != nil {
			return nil, err
		}
		return server, c.Pool(worker).Register(context.Background())
	}
	uses := map[string]func(context.Context, *transport.Kernel){
		"monitor": func(_ context.Context, k *transport.Kernel) {
			genserver.Monitor(k, worker+"@n2", func(genserver.Down) {})
		},
		"long call": func(ctx context.Context, k *transport.Kernel) {
			go genserver.Call[struct{}](ctx, k, worker+"@n2", "poll", struct{}{})
		},
	}
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			bubble(t, clustertest.Config{Node: noDisk}, 3, func(w *world) {
				ctx, cancel := context.WithTimeout(w.Context(), 70*time.Second)
				defer cancel()
				sender := w.Node("n1")
				for i := range 30 {
					cast := membership.KeyCall{Key: strconv.Itoa(i), Server: worker, Event: "work", Value: struct{}{}}
					w.ok("cast", sender.Pool(worker).Cast(ctx, cast))
				}
				use(ctx, sender.Kernel())
				elapse(time.Second)
				w.ok("remove", w.Node("n3").Remove(ctx, "n1"))
				elapse(time.Minute)

				draining, stop := context.WithTimeout(ctx, time.Second)
				defer stop()
				w.ok("drain", w.Node("n2").Pool(worker).Drain(draining))
			}, serve)
		})
	}
}
