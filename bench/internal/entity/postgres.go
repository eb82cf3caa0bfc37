package entity

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

var errNoPostgres = errors.New("needs Linux and PostgreSQL's server programs")

// A dbServer is a running PostgreSQL or MySQL server.
type dbServer struct {
	url  string
	cpu  func() time.Duration // CPU time of all the server's processes
	stop func()
}

// open returns a pool for PostgreSQL whose round trips take longer by delay.
func (p *dbServer) open(conns int, delay time.Duration) (*sql.DB, error) {
	return p.openTraced(conns, delay, nil)
}

// openTraced is like open, and reports each statement to tracer unless that is nil.
func (p *dbServer) openTraced(conns int, delay time.Duration, tracer pgx.QueryTracer) (*sql.DB, error) {
	config, err := pgx.ParseConfig(p.url)
	if err != nil {
		return nil, err
	}
	instrument(config, delay, tracer)
	db := stdlib.OpenDB(*config)
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)
	return db, nil
}

// instrument adds a delay and a tracer to the connections of config.
func instrument(config *pgx.ConnConfig, delay time.Duration, tracer pgx.QueryTracer) {
	config.Tracer = tracer
	dial := config.DialFunc
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil || delay == 0 {
			return conn, err
		}
		return delayedConn{conn, delay}, nil
	}
}

type delayedConn struct {
	net.Conn
	delay time.Duration
}

func (c delayedConn) Write(b []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(b)
}

// freePort returns a port that was free a moment ago.
func freePort() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, err
}
