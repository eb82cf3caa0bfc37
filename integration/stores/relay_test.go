//go:build (postgres || mysql || vitess) && linux

package stores_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A relay forwards each new connection to its current target, like the DNS name of a database.
type relay struct {
	port   int
	target atomic.Int64

	// Connections pass no data, and stay open, if their number is at most silenced.
	accepted, silenced atomic.Int64

	// New connections take connectDelay to open, and each request takes latency. Both are durations.
	connectDelay, latency atomic.Int64

	// If rejection is set, the next request is answered with it, and its connection is closed.
	rejection atomic.Pointer[[]byte]

	// If loses is set and returns true, the connection is closed instead of passing that reply.
	loses atomic.Pointer[func(request, reply []byte) bool]

	open sync.Map // the clients' connections, as keys
}

func newRelay(t *testing.T, target int) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	r := &relay{port: l.Addr().(*net.TCPAddr).Port}
	r.target.Store(int64(target))
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go r.serve(t.Context(), client, r.accepted.Add(1))
		}
	}()
	return r
}

func (r *relay) serve(ctx context.Context, client net.Conn, number int64) {
	defer client.Close()
	r.open.Store(client, true)
	defer r.open.Delete(client)
	pause(ctx, time.Duration(r.connectDelay.Load()))
	server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", r.target.Load()))
	if err != nil {
		return
	}
	defer server.Close()
	ctx, cancel := context.WithCancel(ctx)
	var request atomic.Pointer[[]byte] // the end of the request that awaits its reply
	forward := func(to, from net.Conn) {
		defer cancel()
		for buf := make([]byte, 4096); ; {
			n, err := from.Read(buf)
			if from == client && n > 0 {
				request.Store(new(bytes.Clone(buf[:n])))
				if reply := r.rejection.Swap(nil); reply != nil {
					client.Write(*reply)
					return
				}
				if d := r.latency.Load(); d > 0 {
					pause(ctx, time.Duration(d))
				}
			}
			if from == server && n > 0 {
				answered, loses := request.Swap(nil), r.loses.Load()
				if answered != nil && loses != nil && (*loses)(*answered, buf[:n]) {
					return
				}
			}
			if number > r.silenced.Load() {
				to.Write(buf[:n])
			}
			if err != nil {
				return
			}
		}
	}
	go forward(client, server)
	go forward(server, client)
	<-ctx.Done()
}

// silenceOpen silences the open connections permanently, and lets new ones work.
func (r *relay) silenceOpen() { r.silenced.Store(r.accepted.Load()) }

// breakOpen closes the open connections.
func (r *relay) breakOpen() {
	for conn := range r.open.Range {
		conn.(net.Conn).Close()
	}
}
