package packetloss

import (
	"context"
	"io"
	"log"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"
)

// Packets starts memberlist's default transport on a free loopback port, with this network's faults. It returns the transport and
// its address.
func (h *Host) Packets() (memberlist.NodeAwareTransport, string, error) {
	const tries = 10 // a port that is free for TCP may be in use for UDP
	var t *memberlist.NetTransport
	var err error
	for range tries {
		t, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{"127.0.0.1"}, Logger: log.New(io.Discard, "", 0),
		})
		if err == nil {
			break
		}
	}
	if err != nil {
		return nil, "", err
	}
	port := t.GetAutoBindPort()
	h.net.owns(port, h.node)
	p := &packets{NetTransport: t, host: h, streams: make(chan net.Conn)}
	go p.accept()
	return p, net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), nil
}

type packets struct {
	*memberlist.NetTransport
	host    *Host
	streams chan net.Conn
}

func (p *packets) accept() {
	for c := range p.NetTransport.StreamCh() { // never closed, so this goroutine lives as long as the process
		p.streams <- p.wrap(c)
	}
}

// wrap counts the bytes in Write, because these streams are closed before Sent could query the kernel.
func (p *packets) wrap(c net.Conn) net.Conn {
	if p.host.net.rough {
		c = &conn{Conn: c, host: p.host, to: -1}
	}
	return counted{c, p.host.net}
}

type counted struct {
	net.Conn
	net *Net
}

func (c counted) Write(b []byte) (int, error) {
	c.net.stream.Add(int64(len(b)))
	if !c.net.rough {
		c.net.sent.Add(int64(len(b)))
	}
	return c.Conn.Write(b)
}

func (p *packets) StreamCh() <-chan net.Conn { return p.streams }

func (p *packets) WriteTo(b []byte, addr string) (time.Time, error) {
	return p.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (p *packets) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	p.host.net.sent.Add(int64(len(b)))
	if p.host.net.rough {
		far, err := net.ResolveUDPAddr("udp", a.Addr)
		if err != nil {
			return time.Time{}, err
		}
		if p.host.net.lost(p.host.node, p.host.net.node(far)) {
			return time.Now(), nil
		}
	}
	return p.NetTransport.WriteToAddress(b, a)
}

func (p *packets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return p.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (p *packets) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	far, err := net.ResolveTCPAddr("tcp", a.Addr)
	if err != nil {
		return nil, err
	}
	to := p.host.net.node(far)
	if p.host.net.rough {
		if err := p.host.knock(ctx, to); err != nil {
			return nil, err
		}
	}
	c, err := p.NetTransport.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	p.host.net.owns(c.LocalAddr().(*net.TCPAddr).Port, p.host.node)
	return p.wrap(c), nil
}
