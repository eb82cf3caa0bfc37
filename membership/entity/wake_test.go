package entity_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var methodVariants = []variant{{methodModel, memoryMode}, {methodModel, storeMode}}

// framesOf returns the number of frames that n1 and n2 exchange during call. On the in-memory network
// that takes no time, so no timer of the nodes adds any.
func (f *fixture) framesOf(call func()) int {
	total := func() int {
		synctest.Wait()
		return f.Network().Stats("n1", "n2").Segments + f.Network().Stats("n2", "n1").Segments
	}
	before := total()
	call()
	return total() - before
}

func TestCallToADormantKeyTakesOneRoundTrip(t *testing.T) {
	const limit = 2
	withVariants(t, methodVariants, 2, entity.Kind[tally]{MaxActive: limit, Idle: time.Minute}, func(t *testing.T, f *fixture) {
		// The host owns more keys than it may keep active. The last needs escaping in a server's
		// name.
		keys := f.keysOf("n2", limit+1)
		for i := 0; len(keys) < limit+2; i++ {
			if key := "50%40@\u00e9/" + strconv.Itoa(i); f.Node("n2").Owner(key) == "n2" {
				keys = append(keys, key)
			}
		}

		// One round trip is two frames: the request and its reply.
		wantOneTrip := func(key, event string, want int) {
			t.Helper()
			if frames := f.framesOf(func() { f.want("n1", key, event, want) }); frames != 2 {
				t.Errorf("%s of key %q took %d frames, want 2", event, key, frames)
			}
			if active := f.host("n2").Stats().Active; active > limit {
				t.Errorf("%d entities are active, want at most %d", active, limit)
			}
		}

		for round := range 2 { // most calls evict another entity
			for _, key := range keys {
				wantOneTrip(key, "inc", round+1)
			}
		}

		// The same holds for a key that has become dormant by idling.
		elapse(2 * time.Minute)
		if active := f.host("n2").Stats().Active; active > 0 {
			t.Fatalf("%d entities are still active", active)
		}
		wantOneTrip(keys[0], "read", 2)
	})
}

func TestConcurrentCallsWakeAKeyOnce(t *testing.T) {
	withVariants(t, methodVariants, 3, entity.Kind[tally]{MaxActive: 3}, func(t *testing.T, f *fixture) {
		const callers = 12
		keys := f.keysOf("n2", 8)
		var wg sync.WaitGroup
		for i := range callers {
			for _, key := range keys {
				wg.Go(func() {
					if _, err := f.call("n"+strconv.Itoa(1+i%3), key, "inc", 0); err != nil {
						t.Error(err)
					}
				})
			}
		}
		wg.Wait()
		for _, key := range keys {
			f.want("n1", key, "read", callers)
		}
	})
}

// A call that waits for a busy entity to be evicted must be known not to have run when it times out.
func TestWakeDoesNotWaitForABusyEntity(t *testing.T) {
	withVariants(t, methodVariants, 2, entity.Kind[tally]{MaxActive: 1}, func(t *testing.T, f *fixture) {
		keys := f.keysOf("n2", 2)
		go f.call("n1", keys[0], "sleep", 2000)
		elapse(100 * time.Millisecond)
		if _, err := f.callWithin(time.Second, "n1", keys[1], "inc", 0); !entity.SafeToRetry(err) {
			t.Errorf("got error %v, want one that is safe to retry", err)
		}
		f.want("n1", keys[1], "inc", 1)
	})
}

func TestWakeRespectsOwnershipAndDrains(t *testing.T) {
	withVariants(t, methodVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		wantNoServer := func(key string) {
			t.Helper()
			_, err := genserver.Call[[]byte](t.Context(), f.Node("n1").Kernel(), "$tally/"+key+"@n2", "$m/inc", nil)
			if !errors.Is(err, transport.ErrNoServer) {
				t.Errorf("call of key %q: got error %v, want ErrNoServer", key, err)
			}
		}
		wantNoServer(f.keysOf("n1", 1)[0])
		wantNoServer("")
		wantNoServer("%#00") // not the name of any key
		f.drain("n2")
		wantNoServer(f.keysOf("n2", 1)[0])
		if active := f.host("n2").Stats().Active; active > 0 {
			t.Errorf("%d entities are active", active)
		}
	})
}

func TestWakeCountsARefusalOnce(t *testing.T) {
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{MaxKeys: 1}, func(t *testing.T, f *fixture) {
		keys := f.keysOf("n2", 2)
		f.want("n1", keys[0], "inc", 1)
		f.wantErr("n1", keys[1], "inc", 0, entity.ErrTooManyKeys)
		f.wantStats("n2", entity.Stats{Active: 1, Refused: 1})
	})
}

func TestObserverCannotWakeOrProbeAKey(t *testing.T) {
	cookie := transport.NewCookie()
	cluster := clustertest.Config{Node: func(c *membership.Config) { c.Cookie = cookie }}
	forVariants(t, memoryVariants, entity.Kind[tally]{}, func(t *testing.T, m model, k entity.Kind[tally]) {
		withCluster(t, cluster, m, 1, k, func(t *testing.T, f *fixture) {
			f.want("n1", "active", "inc", 1)
			config := transport.Config{ID: "o", Cookie: cookie, Role: transport.RoleObserver, Network: f.Network().Host("o")}
			observer, err := transport.Start(context.Background(), config)
			if err != nil {
				t.Fatal(err)
			}
			defer observer.Close()
			if _, err := observer.Connect(t.Context(), f.Node("n1").Addr()); err != nil {
				t.Fatal(err)
			}

			// Both keys give the same error, and the dormant one stays dormant.
			for _, key := range []string{"active", "dormant"} {
				_, err := genserver.Call[[]byte](t.Context(), observer, "$tally/"+key+"@n1", "$v/read", nil)
				if !errors.Is(err, transport.ErrDenied) {
					t.Errorf("call of the %s key: got error %v, want ErrDenied", key, err)
				}
			}
			f.wantStats("n1", entity.Stats{Active: 1})
		})
	})
}
