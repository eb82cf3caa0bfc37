package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// fill opens streams of a class up to their limit, and returns the ID of the last.
func fill(s *outStreams, class streamClass) (last uint64) {
	for {
		o, _, _ := s.open(class, "")
		if o == nil {
			return last
		}
		last = o.sid
	}
}

// Waking every waiter for each free slot would take quadratic time under overload.
func TestFreeStreamSlotWakesOneWaiter(t *testing.T) {
	const waiters = 100
	for _, class := range []streamClass{{slotRequestBody, false}, {slotRequestStream, true}, {slotReplyBody, false}, {slotReplyStream, false}} {
		testenv.Bubble(t, func(t *testing.T) {
			var s outStreams
			var woken, opened, failed atomic.Int64
			sid := fill(&s, class)
			for range waiters {
				go func() {
					for {
						o, retry, err := s.open(class, "")
						if err != nil {
							failed.Add(1)
							return
						} else if o != nil {
							opened.Add(1)
							return
						}
						<-retry
						woken.Add(1)
					}
				}()
			}
			synctest.Wait()
			s.remove(sid)
			s.remove(sid - 1)
			synctest.Wait()
			if woken.Load() != 2 || opened.Load() != 2 {
				t.Errorf("class %v: two free slots woke %d waiters and admitted %d, want 2 and 2", class, woken.Load(), opened.Load())
			}
			s.fail(ErrClosed)
			synctest.Wait()
			if failed.Load() != waiters-2 {
				t.Errorf("class %v: %d waiters failed with the link, want %d", class, failed.Load(), waiters-2)
			}
		})
	}
}

// A waiter that is woken and then cannot send must not leave the others asleep.
func TestUnusedStreamSlotWakesTheNextWaiter(t *testing.T) {
	const waiters = 10
	testenv.Bubble(t, func(t *testing.T) {
		l := new(link)
		o := &outbox{link: l, fill: new(batch)}
		o.window.left = 1
		sid := fill(&l.outs, streamClass{})
		var refused atomic.Int64
		for i := range waiters {
			go func() {
				if _, err := o.sendOpen(t.Context(), &charge{server: "server", urgent: i%2 == 0}, new(wire.Msg)); errors.Is(err, errClosing) {
					refused.Add(1)
				}
			}()
		}
		synctest.Wait()
		o.refuseRequests()
		l.outs.remove(sid)
		synctest.Wait()
		if refused.Load() != waiters {
			t.Errorf("%d of %d waiters were refused", refused.Load(), waiters)
		}
	})
}

func TestSlotLimitsAddUpToThePeersLimit(t *testing.T) {
	sum := outEndsMax
	for _, limit := range slotLimits {
		sum += int(limit.most)
	}
	if sum != streamsMax {
		t.Errorf("the limits add up to %d, want %d", sum, streamsMax)
	}
}

// Streams may stay open indefinitely, so a reply that waits for the slot of one must not delay Close.
func TestOnlyRepliesThatCanProceedAreAwaited(t *testing.T) {
	for _, tt := range []struct{ streamed, full, want bool }{{false, false, true}, {false, true, true}, {true, false, true}, {true, true, false}} {
		var s outStreams
		if tt.full {
			fill(&s, streamClass{kind: slotReplyStream})
		}
		s.beginReply(1, tt.streamed, 1, 1)
		if got := s.isSendingReply(); got != tt.want {
			t.Errorf("%+v: isSendingReply = %t", tt, got)
		}
	}
}
