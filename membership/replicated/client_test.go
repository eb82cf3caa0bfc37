package replicated

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// addClient starts a client node, and returns its store.
func (c *cluster) addClient(id string) *Store { return NewClient(c.AddClient(id), serverName) }

// ownerOf returns the member that a client asks first for a key.
func (c *cluster) ownerOf(key string) string { return c.Node("n1").Owner(key) }

// wantValues fails unless a store returns exactly the given values of a key, in any order.
func (c *cluster) wantValues(s *Store, key string, want ...string) Version {
	c.Helper()
	values, version, err := s.Get(c.Context(), key)
	c.ok(err)
	var got []string
	for _, value := range values {
		got = append(got, string(value))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		c.Fatalf("key %q: got %q, want %q", key, got, want)
	}
	return version
}

// requestsOf returns the number of requests of an operation that some nodes have counted, by result.
func requestsOf(op string, nodes ...*membership.Cluster) map[string]uint64 {
	total := make(map[string]uint64)
	for _, node := range nodes {
		for _, r := range node.ReplicatedRequests() {
			for result, n := range r.Results {
				if r.Op == op && n > 0 {
					total[result] += n
				}
			}
		}
	}
	return total
}

func TestClientHasTheMethodsOfAMember(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		ctx, s := c.Context(), c.addClient("front") // it has yet to receive the ring
		c.ok(s.Create(ctx, 3))
		for _, key := range []string{"k", "", "\xff\x00"} {
			absent := c.wantValues(s, key)
			milk, err := s.Put(ctx, key, absent, []byte("milk"))
			c.ok(err)
			_, err = s.Put(ctx, key, absent, nil)
			c.ok(err)
			c.wantValues(c.store("n2"), key, "", "milk")
			c.ok(s.Delete(ctx, key, milk))
			c.wantValues(s, key, "")
			c.ok(s.Set(ctx, key, []byte("\xff")))
			c.wantValues(s, key, "\xff")
			for got, err := range s.Keys(ctx) {
				if got != key || err != nil {
					c.Errorf("got the key %q and %v, want %q", got, err, key)
				}
			}
			c.ok(s.Clear(ctx, key))
			c.wantValues(c.store("n3"), key)
		}

		c.ok(s.SetUntil(ctx, "session", []byte("ada"), time.Now().Add(time.Second)))
		c.wantValues(s, "session", "ada")
		elapse(2 * time.Second)
		c.wantValues(s, "session")
	})
}

func TestClientHasTheErrorsOfAMember(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		ctx, client := c.Context(), c.addClient("front")
		full := c.wantValues(client, "full")
		for range MaxSiblings {
			_, err := client.Put(ctx, "full", full, nil)
			c.ok(err)
		}
		compare := func(name string, want error, request func(*Store) error) {
			c.Helper()
			ours, theirs := request(client), request(c.store("n1"))
			for _, target := range append([]error{context.DeadlineExceeded, context.Canceled}, sentinels...) {
				if errors.Is(ours, target) != errors.Is(theirs, target) {
					c.Errorf("%s: only one of %q and %q matches %q", name, ours, theirs, target)
				}
			}
			if !errors.Is(ours, want) || transport.NotDelivered(ours) {
				c.Errorf("%s: got %v, want %v", name, ours, want)
			}
		}

		compare("long key", ErrLimit, func(s *Store) error { return s.Clear(ctx, strings.Repeat("k", MaxKeyLen+1)) })
		compare("value above BodyMax", ErrLimit, func(s *Store) error { return s.Set(ctx, "k", make([]byte, 17<<20)) })
		compare("siblings", ErrLimit, func(s *Store) error {
			_, err := s.Put(ctx, "full", full, nil)
			return err
		})
		compare("no copies", ErrLimit, func(s *Store) error { return s.Create(ctx, 0) })
		compare("more copies", ErrLimit, func(s *Store) error { return s.Create(ctx, 5) })
		for _, version := range []Version{"", "\xff", full} {
			compare("version", ErrVersion, func(s *Store) error { return s.Delete(ctx, "k", version) })
		}
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		compare("canceled write", context.Canceled, func(s *Store) error { return s.Clear(canceled, "k") })

		c.kill("n2", "n3")
		elapse(time.Second) // until the client has noticed
		compare("write without a quorum", ErrUnavailable, func(s *Store) error { return s.Clear(ctx, "k") })
		compare("read without a quorum", ErrUnavailable, func(s *Store) error {
			_, _, err := s.Get(ctx, "k")
			return err
		})
		compare("keys without a quorum", ErrUnavailable, func(s *Store) (err error) {
			for _, err = range s.Keys(ctx) {
			}
			return err
		})
	})
}

func TestOverloadCrossesTheNetwork(t *testing.T) {
	err := decodeError(encodeError(fmt.Errorf("%w: 9 requests", ErrOverloaded)))
	if !errors.Is(err, ErrOverloaded) || !errors.Is(err, ErrUnavailable) || !strings.HasSuffix(err.Error(), "9 requests") {
		t.Errorf("got %v", err)
	}
}

func TestClientReadsFailOver(t *testing.T) {
	for name, fail := range map[string]func(*cluster, string){
		"crash":     func(c *cluster, id string) { c.kill(id) },
		"partition": func(c *cluster, id string) { c.Partition(id) },
		// The member answers, but reaches no other replica.
		"no quorum": func(c *cluster, id string) {
			c.intercept(func(from string, r transport.RequestInfo) error {
				if from == id && !r.Local {
					return errors.New("no route")
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, 3, func(c *cluster) {
				s := c.addClient("front")
				c.ok(s.Set(c.Context(), "k", []byte("milk")))
				fail(c, c.ownerOf("k"))

				start := time.Now()
				for range 10 {
					c.wantValues(s, "k", "milk")
				}
				c.ok(s.Set(c.Context(), "k", []byte("tea")))
				if took := time.Since(start); took >= 2*failoverDelay {
					c.Errorf("the requests took %v, so more than one has waited for the member", took)
				}
			})
		})
	}
}

func TestClientWritesPassOverAMemberThatCannotBeDialed(t *testing.T) {
	scenarioWith(t, options{nodes: 3, configure: func(c *membership.Config) { c.NoRelay = true }}, func(c *cluster) {
		c.Network().Host("front")
		c.Network().Cut("front", c.ownerOf("k"))
		s := c.addClient("front")
		c.WaitAgree()
		ctx, cancel := context.WithTimeout(c.Context(), 2*failoverDelay)
		defer cancel()
		c.ok(s.Set(ctx, "k", []byte("milk")))
		c.wantValues(c.store("n1"), "k", "milk")
	})
}

func TestClientNeverRepeatsAWrite(t *testing.T) {
	var arrived atomic.Int32
	count := func(node *membership.Config) {
		node.Interceptors = append(node.Interceptors, transport.Interceptor{
			Incoming: func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
				if r.Event == opPut {
					arrived.Add(1)
				}
				return ctx, nil, nil
			},
		})
	}
	scenarioWith(t, options{nodes: 3, configure: count}, func(c *cluster) {
		s := c.addClient("front")
		absent, owner := c.wantValues(s, "k"), c.ownerOf("k")

		// The member dies while the write is on its way to the other replicas.
		c.intercept(func(from string, r transport.RequestInfo) error {
			if from == owner && r.Event == eventMerge {
				elapse(2 * failoverDelay)
			}
			return nil
		})
		var err error
		var writing sync.WaitGroup
		writing.Go(func() { _, err = s.Put(c.Context(), "k", absent, []byte("milk")) })
		elapse(failoverDelay * 3 / 2)
		c.kill(owner)
		writing.Wait()
		if !errors.Is(err, ErrUnavailable) || arrived.Load() != 1 {
			c.Errorf("the write arrived %d times, and returned %v", arrived.Load(), err)
		}
	})
}

func TestClientFindsTheMembersThatRunTheStore(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		// The only server of this name is on one member, and stands for a store.
		server := testenv.Must(genserver.Start(c.Node("n2").Kernel(), "few", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, eventPing, func(context.Context, genserver.From, struct{}) (struct{}, error) { return struct{}{}, nil })
			for _, op := range keyOps {
				genserver.Handle(s, op, func(_ context.Context, _ genserver.From, q keyRequest) (keyReply, error) {
					return keyReply{Values: [][]byte{q.Key}}, nil
				})
			}
			return nil
		}))
		defer server.Kill()
		for _, node := range []*membership.Cluster{c.Node("n1"), c.Node("n2"), c.AddClient("front")} {
			for i := range 20 {
				key := fmt.Sprint(i)
				c.ok(NewClient(node, "few").Clear(c.Context(), key))
				c.wantValues(NewClient(node, "few"), key, key)
			}
			err := NewClient(node, "typo").Clear(c.Context(), "k")
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), `no member runs a store named "typo"`) {
				c.Errorf("got %v", err)
			}
		}
	})
}

// More requests than the server has slots must not starve the messages between its replicas.
func TestClientBurstLeavesRoomForTheReplicas(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s := c.addClient("front")
		c.WaitAgree()
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventRead {
				elapse(10 * time.Millisecond)
			}
			return nil
		})
		start := time.Now()
		var reads sync.WaitGroup
		for i := range 4 * maxRequests {
			reads.Go(func() {
				if _, _, err := s.Get(c.Context(), fmt.Sprint(i)); err != nil && !errors.Is(err, ErrOverloaded) {
					c.Error(err)
				}
			})
		}
		reads.Wait()
		if _, _, err := s.Get(c.Context(), "k"); err != nil || time.Since(start) > time.Second {
			c.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}

func TestClientScanContinuesAtAnotherMember(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s, want := c.addClient("front"), make(map[string]int)
		for i := range 300 {
			key := fmt.Sprint(i)
			c.ok(c.store("n1").Set(c.Context(), key, make([]byte, 20<<10))) // more than a stream buffers
			want[key] = 1
		}

		got := make(map[string]int)
		for entry, err := range s.Export(c.Context()) {
			c.ok(err)
			if got[entry.Key]++; len(got) == 10 {
				c.kill(c.ownerOf(""))
			}
		}
		if !maps.Equal(got, want) {
			c.Errorf("got %d keys, or some twice: %v", len(got), got)
		}
		if got := requestsOf(opExport, c.Nodes()...); got[resultOK] != 1 {
			c.Errorf("no other member has finished the export: %v", got)
		}
	})
}

func TestScanEndsWithItsReader(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s := c.addClient("front")
		for i := range 100 {
			c.ok(s.Set(c.Context(), fmt.Sprint(i), make([]byte, 100<<10)))
		}
		for range s.Export(c.Context()) {
			break
		}
		elapse(time.Second)
		if got := requestsOf(opExport, c.Nodes()...); len(got) != 1 {
			c.Errorf("the member has not ended the export: %v", got)
		}
	})
}

func TestImportRestoresAnExport(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		ctx, s := c.Context(), c.addClient("front")
		soon := time.Now().Add(time.Hour).Truncate(time.Millisecond).UTC()
		entry := Entry{"\xff", []Value{{Data: []byte("milk")}, {[]byte{}, soon}, {[]byte("tea"), soon.AddDate(1, 0, 0)}}}
		wantImport := func(e Entry, overwrite, want bool) {
			c.Helper()
			if written, err := s.Import(ctx, e, overwrite); err != nil || written != want {
				c.Fatalf("got %v and %v, want %v", written, err, want)
			}
		}
		wantExport := func(want Entry) {
			c.Helper()
			var got []Entry
			for e, err := range s.Export(ctx) {
				c.ok(err)
				got = append(got, e)
			}
			if !reflect.DeepEqual(got, []Entry{want}) {
				c.Fatalf("got %v, want %v", got, want)
			}
		}

		wantImport(entry, false, true)
		wantExport(entry)
		other := Entry{entry.Key, []Value{{Data: []byte("cream")}}}
		wantImport(other, false, false)
		wantExport(entry)
		wantImport(other, true, true)
		wantExport(other)

		// Any deadline must fit in an export.
		c.ok(s.SetUntil(ctx, entry.Key, nil, soon.AddDate(20_000, 0, 0)))
		wantExport(Entry{entry.Key, []Value{{Data: []byte{}}}})

		big := make([]byte, MaxSize+1)
		tooLarge := slices.Repeat([]Value{{Data: big[1:]}}, maxImportSize/MaxSize+1)
		for _, values := range [][]Value{nil, {{Data: big}}, tooLarge, make([]Value, maxImportValues+1)} {
			if _, err := s.Import(ctx, Entry{"big", values}, false); !errors.Is(err, ErrLimit) {
				c.Errorf("%d values: got %v, want ErrLimit", len(values), err)
			}
		}
		c.wantValues(s, "big")
	})
}

func TestImportFinishesAKeyWhoseCallerHasGone(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		ctx, cancel := context.WithCancel(c.Context())
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventMerge {
				cancel()
				elapse(10 * time.Millisecond)
			}
			return nil
		})
		_, err := c.addClient("front").Import(ctx, Entry{"k", []Value{{Data: []byte("a")}, {Data: []byte("b")}, {Data: []byte("c")}}}, false)
		if !errors.Is(err, context.Canceled) {
			c.Errorf("got %v", err)
		}
		elapse(time.Second)
		c.wantValues(c.store("n1"), "k", "a", "b", "c")
	})
}

func TestFailedImportLeavesNoPartOfAKey(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		var merges atomic.Int32
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventMerge && merges.Add(1) > 3 {
				return errInjected
			}
			return nil
		})
		entry := Entry{"k", []Value{{Data: []byte("a")}, {Data: []byte("b")}, {Data: []byte("c")}, {Data: []byte("d")}}}
		_, _ = c.store("n1").Import(c.Context(), entry, false) // it may fail
		c.intercept(nil)

		_, err := c.store("n1").Import(c.Context(), entry, false)
		c.ok(err)
		c.wantValues(c.store("n2"), "k", "a", "b", "c", "d")
	})
}

func TestEachRequestIsCountedOnce(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		node := c.AddClient("front")
		all, ctx := append(c.Nodes(), node), c.Context()
		for _, s := range []*Store{c.store("n1"), NewClient(node, serverName)} {
			c.ok(s.Set(ctx, "k", nil))
			_ = s.Set(ctx, "k", make([]byte, MaxSize+1))
		}
		c.kill("n2", "n3")
		_ = c.store("n1").Set(ctx, "k", nil)
		c.kill("n1")
		_ = NewClient(node, serverName).Set(ctx, "k", nil)

		want := map[string]uint64{resultOK: 2, resultInvalid: 2, resultUnavailable: 2}
		if got := requestsOf(opSet, all...); !maps.Equal(got, want) {
			c.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestEventsRecordTheCreationAndEachHandoff(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.ok(c.Add("n4").Meet(c.Context(), c.Node("n1").Addr()))
		c.settle("n1")
		elapse(3 * testPace.maxViewTime) // views without a change are no events

		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		var got []string
		for e := range c.Node("n2").EventsSince(ctx, 0) {
			if strings.HasPrefix(string(e.Kind), "replicated-") {
				got = append(got, fmt.Sprint(e.Kind, " ", e.Why))
			}
		}
		want := []string{
			"replicated-created kv: 3 copies on n1, n2, n3",
			"replicated-moving kv: 3 copies on n1, n2, n3, n4",
			"replicated-moved kv: 3 copies on n1, n2, n3, n4",
		}
		if !slices.Equal(got, want) {
			c.Errorf("got %q, want %q", got, want)
		}
	})
}
