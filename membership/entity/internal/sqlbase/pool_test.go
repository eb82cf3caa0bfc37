package sqlbase

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A fakeServer is a driver whose connections and statements take time on the bubble's clock.
type fakeServer struct {
	connect, latency atomic.Int64 // durations
	opened, closed   atomic.Int64
	silenced         atomic.Int64 // connections up to this number never reply
	likePgx          atomic.Bool  // a handover takes a round trip, and any statement but a ping takes two
	noBackend        atomic.Bool  // connections open, but their statements fail, as behind a proxy
}

var errNoBackend = errors.New("no backend")

type fakeConn struct {
	driver.Conn
	server *fakeServer
	number int64
	broken bool
}

func (s *fakeServer) Driver() driver.Driver { return nil }

func (s *fakeServer) Connect(ctx context.Context) (driver.Conn, error) {
	c := &fakeConn{server: s, number: s.opened.Add(1)}
	return c, c.wait(ctx, time.Duration(s.connect.Load()))
}

func (c *fakeConn) wait(ctx context.Context, d time.Duration) error {
	if c.number <= c.server.silenced.Load() {
		d = 24 * time.Hour
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		c.broken = true // as pgx does
		return ctx.Err()
	}
}

func (c *fakeConn) ExecContext(ctx context.Context, statement string, _ []driver.NamedValue) (driver.Result, error) {
	latency := time.Duration(c.server.latency.Load())
	if c.server.likePgx.Load() && statement != "SELECT 1" {
		latency *= 2
	}
	err := c.wait(ctx, time.Millisecond+latency)
	if err == nil && c.server.noBackend.Load() {
		return nil, errNoBackend
	}
	return driver.ResultNoRows, err
}

func (c *fakeConn) ResetSession(ctx context.Context) error {
	if c.server.likePgx.Load() && c.wait(ctx, time.Duration(c.server.latency.Load())) != nil {
		return driver.ErrBadConn
	}
	return nil
}

func (c *fakeConn) IsValid() bool { return !c.broken }

func (c *fakeConn) Close() error {
	c.server.closed.Add(1)
	return nil
}

const poolConns = 8

func withPool(t *testing.T, test func(*testing.T, *fakeServer, *Pool)) {
	testenv.Bubble(t, func(t *testing.T) {
		s := new(fakeServer)
		db := sql.OpenDB(s)
		db.SetMaxIdleConns(4 * poolConns)
		defer db.Close()
		defer time.Sleep(time.Hour) // attempts outlast their callers
		test(t, s, NewPool(PoolConfig{
			DB: db, MaxConns: poolConns, Prompt: true, Discard: Discard,
			Unusable: func(error) bool { return false },
			Check: func(ctx context.Context, conn *sql.Conn) error {
				_, err := conn.ExecContext(ctx, "check")
				return err
			},
		}))
	})
}

func query(p *Pool, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := Use(ctx, p, func(ctx context.Context, conn *sql.Conn) (sql.Result, error) {
		began := time.Now()
		result, err := conn.ExecContext(ctx, "query")
		if err != nil {
			conn.Close()
			return nil, err
		}
		p.Replied(began)
		p.Release(conn)
		return result, nil
	})
	return err
}

// queryFor keeps poolConns callers busy for d, and returns the number of queries that failed.
func queryFor(p *Pool, d, timeout time.Duration) int64 {
	var failures atomic.Int64
	var callers sync.WaitGroup
	for i := range poolConns {
		// Callers that act at the same instant can race for one idle connection, and the loser then opens its own.
		offset := time.Duration(i) * time.Nanosecond
		callers.Go(func() {
			<-time.After(offset)
			for end := time.Now().Add(d); time.Now().Before(end); <-time.After(100*time.Millisecond + offset) {
				if query(p, timeout) != nil {
					failures.Add(1)
				}
			}
		})
	}
	callers.Wait()
	return failures.Load()
}

func TestPoolSettles(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const s = time.Second
	for _, tt := range []struct {
		name                      string
		connect, latency, timeout time.Duration
		outage                    time.Duration // in which new connections are silent too
		settled                   time.Duration // after the outage
	}{
		{"connections outlast their callers", 50 * s, 0, s / 2, 0, 55 * s},
		{"slow statements", 0, 20 * s, 60 * s, 0, 30 * s},
		{"slow connections and statements", 10 * s, 3 * s, 30 * s, 0, 30 * s},
		{"no time for a second connection", 6 * s, 3 * s, 10 * s, 0, 60 * s},
		{"no time for a second statement", 3 * s, 6 * s, 10 * s, 0, 60 * s},
		{"attempts from an outage never end", 0, 0, s, 90 * s, spareInterval + s},
		{"an outage ends with slow connections", 10 * s, 0, s, 90 * s, spareInterval + 11*s},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withPool(t, func(t *testing.T, server *fakeServer, p *Pool) {
				queryFor(p, time.Second, time.Second)
				server.connect.Store(int64(tt.connect))
				server.latency.Store(int64(tt.latency))
				server.silenced.Store(1 << 62)
				queryFor(p, tt.outage, tt.timeout)
				server.silenced.Store(server.opened.Load())

				before := server.opened.Load()
				queryFor(p, tt.settled, tt.timeout)
				if failures := queryFor(p, 5*time.Minute, tt.timeout); failures > 0 {
					t.Errorf("%d queries failed later than %v", failures, tt.settled)
				}
				if opened := server.opened.Load() - before; opened > 3*poolConns {
					t.Errorf("%d callers opened %d connections", poolConns, opened)
				}
			})
		})
	}
}

func TestSweepKeepsConnectionsThatWork(t *testing.T) {
	withPool(t, func(t *testing.T, s *fakeServer, p *Pool) {
		s.connect.Store(int64(time.Second))
		queryFor(p, 2*time.Second, time.Minute)
		<-time.After(time.Minute) // a spare attempt may still be in flight
		const silent = 3
		working := p.idle() - silent
		s.silenced.Store(silent)
		p.Sweep(nil)
		<-time.After(time.Minute)
		if closed, idle := s.closed.Load(), p.idle(); closed != silent || idle != working || idle < poolConns-silent {
			t.Errorf("the sweep closed %d connections and kept %d, want %d and %d", closed, idle, silent, working)
		}
	})
}

func TestSlowHandoverCostsNoConnection(t *testing.T) {
	for _, tt := range []struct {
		name    string
		latency time.Duration
		use     func(*Pool) error
	}{
		{"query", 1500 * time.Millisecond, func(p *Pool) error { return query(p, time.Minute) }},
		{"sweep", 2500 * time.Millisecond, func(p *Pool) error { p.Sweep(nil); return nil }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withPool(t, func(t *testing.T, s *fakeServer, p *Pool) {
				queryFor(p, time.Second, time.Minute)
				s.likePgx.Store(true)
				s.latency.Store(int64(tt.latency))
				if err := tt.use(p); err != nil {
					t.Fatal(err)
				}
				<-time.After(time.Minute)
				if closed := s.closed.Load(); closed > 0 {
					t.Errorf("%d working connections were closed", closed)
				}
			})
		})
	}
}

func TestOneConnectionServesAllWhileOthersOpen(t *testing.T) {
	withPool(t, func(t *testing.T, s *fakeServer, p *Pool) {
		if err := query(p, time.Second); err != nil {
			t.Fatal(err)
		}
		s.connect.Store(int64(30 * time.Second))
		s.latency.Store(int64(10 * time.Millisecond))
		if failures := queryFor(p, 10*time.Second, 3*time.Second); failures > 0 {
			t.Errorf("%d queries failed", failures)
		}
	})
}

func TestConnectTimeoutIsNotTheCallersDeadline(t *testing.T) {
	withPool(t, func(t *testing.T, s *fakeServer, p *Pool) {
		s.connect.Store(int64(10 * DefaultConnectTimeout))
		err := query(p, time.Hour)
		if !errors.Is(err, entity.ErrStore) || errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "ConnectTimeout") {
			t.Errorf("got error %v, want only ErrStore, with the name of the setting", err)
		}
	})
}

func TestFailingPingsAfterASilentConnection(t *testing.T) {
	withPool(t, func(t *testing.T, s *fakeServer, p *Pool) {
		if err := query(p, time.Second); err != nil {
			t.Fatal(err)
		}
		s.likePgx.Store(true)
		s.silenced.Store(s.opened.Load())
		s.noBackend.Store(true)

		if err := query(p, 2*time.Minute); !errors.Is(err, errNoBackend) {
			t.Errorf("got %v, want the server's error", err)
		}
		if n := s.opened.Load(); n > poolConns {
			t.Errorf("one query opened %d connections", n)
		}
	})
}
