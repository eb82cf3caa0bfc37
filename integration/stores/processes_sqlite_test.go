package stores_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/rpc"
	"os"
	"os/exec"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestSQLiteConformanceFromTwoProcesses(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Parallel()
	storetest.Conformance(t, func(t *testing.T) entity.Store {
		path := newFile(t)
		peer := startPeer(t, path)
		store, _ := openSQLite(t, path)
		return &twoProcesses{Store: store, peer: peer}
	})
}

// Each commit sends one message, so the queue also shows whether commits are atomic.
func TestSQLiteSurvivesSIGKILL(t *testing.T) {
	path, r := newFile(t), rand.New(rand.NewPCG(*seed, 0))
	var acknowledged [8]int // commits by key, which is also the length of its state
	for range testenv.Size(3, 20, 100) {
		peer, left := startPeer(t, path), new(atomic.Int64)
		left.Store(10 + r.Int64N(60))
		var all sync.WaitGroup
		for i := range acknowledged {
			all.Go(func() {
				c := entity.Commit{Kind: "kind", Key: fmt.Sprint(i)}
				reply, err := peer.call("Fetch", c, 0)
				for c.State = reply.Record.State; err == nil; {
					c.Old, c.State = reply.Record.Version, append(c.State, 1)
					c.Send = []entity.Message{{ID: fmt.Sprintf("%016x%016x", i, len(c.State)), Kind: c.Key, Key: "key", Method: "m"}}
					if reply, err = peer.call("Commit", c, 0); err == nil {
						if acknowledged[i] = len(c.State); left.Add(-1) == 0 {
							peer.cmd.Process.Kill()
						}
					}
				}
				if left.Load() > 0 {
					t.Error(err)
				}
			})
		}
		all.Wait()
		peer.cmd.Wait()

		store, db := openSQLite(t, path)
		for i, want := range acknowledged {
			state, _, err := store.Load(t.Context(), "kind", fmt.Sprint(i))
			must(t, err)
			b, err := store.Backlog(t.Context(), fmt.Sprint(i))
			if err != nil || len(state) < want || len(state) > want+1 || b.Messages != len(state) {
				t.Fatalf("key %d: got %d commits, %d messages and error %v after %d acknowledgments", i, len(state), b.Messages, err, want)
			}
			acknowledged[i] = len(state)
		}
		db.Close()
	}
}

const peerFile = "STORES_TEST_PEER_FILE"

// A peer is another process that serves a store on its standard input and output.
type peer struct {
	cmd    *exec.Cmd
	client *rpc.Client
}

type pipes struct {
	io.Reader
	io.WriteCloser
}

func startPeer(t *testing.T, path string) peer {
	cmd := exec.Command(os.Args[0], "-test.run=^TestSQLitePeer$")
	cmd.Env, cmd.Stderr = append(os.Environ(), peerFile+"="+path), os.Stderr
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return peer{cmd, rpc.NewClient(pipes{out, in})}
}

// TestSQLitePeer is the main function of a peer.
func TestSQLitePeer(t *testing.T) {
	if path := os.Getenv(peerFile); path != "" {
		store, _ := openSQLite(t, path)
		server := rpc.NewServer()
		must(t, server.Register(Service{store}))
		server.ServeConn(pipes{os.Stdin, os.Stdout})
	}
}

// Service, Request and Reply are exported for package rpc.
type Service struct{ store entity.TxStore }

type Request struct {
	Method string
	Commit entity.Commit
	Alarm  [2]int64 // Commit.Alarm, whose own encoding has a smaller range
	Limit  int
}

type Reply struct {
	Record           entity.Record
	Rows             []entity.Message
	Outcome, Message string
}

func (s Service) Call(req Request, r *Reply) (err error) {
	ctx, c := context.Background(), req.Commit
	c.Alarm = time.Unix(req.Alarm[0], req.Alarm[1])
	switch req.Method {
	case "Fetch":
		r.Record, err = s.store.Fetch(ctx, c.Kind, c.Key)
	case "Swap":
		r.Record.Version, err = s.store.Swap(ctx, c.Kind, c.Key, c.Old, c.State)
	case "Commit":
		r.Record.Version, err = s.store.Commit(ctx, c)
	case "Claim":
		r.Rows, err = s.store.Claim(ctx, c.Kind, req.Limit)
	}
	r.Outcome, r.Message = outcomeOf(err), fmt.Sprint(err)
	return nil
}

func (p peer) call(method string, c entity.Commit, limit int) (r Reply, err error) {
	req := Request{method, c, [2]int64{c.Alarm.Unix(), int64(c.Alarm.Nanosecond())}, limit}
	req.Commit.Alarm = time.Time{}
	if err := p.client.Call("Service.Call", req, &r); err != nil || r.Outcome == "written" {
		return r, err
	}
	sentinels := map[string]error{"conflict": entity.ErrConflict, "failed": entity.ErrStore, "unknown": entity.ErrUnknownOutcome}
	return r, fmt.Errorf("%w: %s", sentinels[r.Outcome], r.Message)
}

// twoProcesses alternates writes, claims and fetches between a store and a peer on the same file.
type twoProcesses struct {
	*sqlitestore.Store
	peer                    peer
	writes, claims, fetches atomic.Int64
}

func remote(ctx context.Context, calls *atomic.Int64) bool {
	return ctx.Err() == nil && calls.Add(1)%2 == 0
}

func (s *twoProcesses) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	if !remote(ctx, &s.fetches) {
		return s.Store.Fetch(ctx, kind, key)
	}
	r, err := s.peer.call("Fetch", entity.Commit{Kind: kind, Key: key}, 0)
	return r.Record, err
}

func (s *twoProcesses) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if !remote(ctx, &s.writes) {
		return s.Store.Swap(ctx, kind, key, old, state)
	}
	r, err := s.peer.call("Swap", entity.Commit{Kind: kind, Key: key, Old: old, State: state}, 0)
	return r.Record.Version, err
}

func (s *twoProcesses) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	hasRequestIDs := !reflect.ValueOf(c).FieldByName("attachment").IsZero() // they cannot be sent to the peer
	if hasRequestIDs || !remote(ctx, &s.writes) {
		return s.Store.Commit(ctx, c)
	}
	r, err := s.peer.call("Commit", c, 0)
	return r.Record.Version, err
}

func (s *twoProcesses) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	if !remote(ctx, &s.claims) {
		return s.Store.Claim(ctx, kind, limit)
	}
	r, err := s.peer.call("Claim", entity.Commit{Kind: kind}, limit)
	return r.Rows, err
}

// NativeStore and AroundQueue let the suite check the scheduler's statements too.
func (s *twoProcesses) NativeStore() any { return s.Store }

func (s *twoProcesses) AroundQueue(ctx context.Context, _ string, run func(context.Context) (int, error)) error {
	return errorOf(run(ctx))
}
