package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestInterruptionsExposeTornCommits(t *testing.T) {
	for fault, want := range map[string]string{
		"":                             "",
		"resolves a commit late":       "", // as a two-phase commit may
		"sends after the state":        "not atomic",
		"sends before the state":       "not atomic",
		"consumes after the state":     "not atomic",
		"reports a lost reply as safe": "wrong outcome",
		"repeats after a lost reply":   "wrong outcome",
		"acknowledges a lost request":  "wrong outcome",
	} {
		t.Run(fault, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				direct := &fragile{Memory: NewMemory(), fault: fault}
				wantVerdict(t, checkInterruptedCommits(t.Context(), direct), want)

				proxied := &fragile{Memory: NewMemory(), fault: fault, gateway: true}
				wantVerdict(t, checkBrokenConnections(t.Context(), proxied, func() { proxied.kills.Add(1) }), want)
			})
		})
	}
}

func TestInterruptionsMustHaveAnEffect(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		wantVerdict(t, checkBrokenConnections(t.Context(), NewMemory(), func() {}), "no commit has failed")
	})
}

// wantVerdict expects an error that contains want, or no error if want is empty.
func wantVerdict(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

// fragile is a TxStore whose fault shows only if a connection dies during a commit.
type fragile struct {
	*Memory
	fault   string
	gateway bool // a commit that has begun survives its context, and only a kill ends it
	kills   atomic.Int64
}

var errDisconnected = errors.New("the connection died")

func (f *fragile) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	kills := f.kills.Load()
	survives := func() bool {
		<-time.After(time.Millisecond)
		return f.kills.Load() == kills && (f.gateway || ctx.Err() == nil)
	}
	if !survives() {
		if f.fault == "acknowledges a lost request" {
			return c.Old + 1, nil
		}
		return 0, errDisconnected
	}

	// The commit has two steps, and the connection can die between them.
	var version uint64
	var err error
	server, whole := context.WithoutCancel(ctx), c
	write := func() { version, err = f.Memory.Commit(server, c) }
	send := func() {
		for _, m := range whole.Send {
			f.Enqueue(server, m)
		}
	}
	first, second := write, func() {}
	switch f.fault {
	case "sends after the state", "resolves a commit late":
		c.Send = nil
		second = send
	case "sends before the state":
		c.Send = nil
		first, second = send, write
	case "consumes after the state":
		c.Consume = nil
		second = func() {
			for _, id := range whole.Consume {
				f.Drop(server, id)
			}
		}
	}
	first()
	if survives() {
		second()
		return version, err
	}
	switch f.fault {
	case "resolves a commit late":
		time.AfterFunc(30*time.Second, second)
	case "reports a lost reply as safe":
		return 0, entity.ErrStore
	case "repeats after a lost reply":
		return f.Memory.Commit(server, c)
	}
	return 0, errDisconnected
}

func TestOverlappingReadsExposeSharedResults(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		// Reads of small states are too short for this fault.
		wantVerdict(t, checkFreshReads(t.Context(), &sharing{Store: NewMemory()}), "")
		wantVerdict(t, checkOverlappingReads(t.Context(), &sharing{Store: NewMemory()}), "after an acknowledged write")
	})
}

// sharing answers a read with the result of one that is in flight. It holds one key.
type sharing struct {
	entity.Store

	mu     sync.Mutex
	result entity.Record
	end    time.Time
}

func (s *sharing) Load(ctx context.Context, kind, key string) (_ []byte, _ uint64, err error) {
	s.mu.Lock()
	if !time.Now().Before(s.end) {
		s.result.State, s.result.Version, err = s.Store.Load(ctx, kind, key)
		s.end = time.Now().Add(time.Duration(len(s.result.State)) * 10 * time.Nanosecond)
	}
	result, end := s.result, s.end
	s.mu.Unlock()
	<-time.After(time.Until(end))
	return bytes.Clone(result.State), result.Version, err
}

func (s *sharing) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	<-time.After(time.Millisecond)
	return s.Store.Swap(ctx, kind, key, old, state)
}

func TestOverlappingReadsExposeCaches(t *testing.T) {
	database := NewMemory()
	wantVerdict(t, overlapReads(t.Context(), 2, database, database, &caching{Memory: database}), "after an acknowledged write")
}

// caching is a client that assumes that no other client writes.
type caching struct {
	*Memory
	versions sync.Map
}

func (c *caching) FetchVersion(ctx context.Context, kind, key string) (uint64, error) {
	version, err := c.Memory.FetchVersion(ctx, kind, key)
	cached, _ := c.versions.LoadOrStore(name{kind, key}, version)
	return cached.(uint64), err
}
