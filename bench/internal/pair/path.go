package pair

import (
	"net"
	"sync"
	"time"
)

// A Path is an emulated network between the processes of a pair. The zero value is plain
// loopback.
//
// A proxy in the calling process delays the bytes of each connection. It loses nothing,
// and TCP does not see the delay, so congestion control plays no part.
type Path struct {
	// RTT is the round-trip time that the proxy adds.
	RTT time.Duration

	// Rate is the bandwidth in bytes per second, for each direction of each connection.
	// Excess bytes wait in a queue. The default, 0, is unlimited.
	Rate int
}

// Proxy returns a listener whose connections lead to addr over p. Each ends when either
// side closes it.
func (p Path) Proxy(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", addr)
			if err != nil {
				client.Close()
				continue
			}
			go p.forward(server, client)
			go p.forward(client, server)
		}
	}()
	return l, nil
}

// A segment holds the bytes of one read until they are due.
type segment struct {
	due time.Time
	n   int
	b   [64 << 10]byte
}

// segments keeps the proxy from adding garbage to the process that is measured.
var segments = sync.Pool{New: func() any { return new(segment) }}

// forward copies one direction of a connection.
func (p Path) forward(to, from net.Conn) {
	flight := make(chan *segment, 4096)
	defer close(flight)
	go func() {
		defer to.Close()
		for s := range flight {
			time.Sleep(time.Until(s.due))
			if _, err := to.Write(s.b[:s.n]); err != nil {
				from.Close()
			}
			segments.Put(s)
		}
	}()
	var busy time.Time // when the bottleneck has sent all earlier bytes
	for {
		s := segments.Get().(*segment)
		b := s.b[:]
		if p.Rate > 0 {
			b = b[:min(len(b), p.Rate/1000+1)] // a millisecond's worth
		}
		var err error
		if s.n, err = from.Read(b); err != nil {
			return
		}
		if now := time.Now(); busy.Before(now) {
			busy = now
		}
		if p.Rate > 0 {
			busy = busy.Add(time.Duration(s.n) * time.Second / time.Duration(p.Rate))
		}
		s.due = busy.Add(p.RTT / 2)
		flight <- s
	}
}
