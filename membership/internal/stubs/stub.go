package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/codec"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The servers and events of the protocol, and of the benchmark's calls.
const (
	gossipServer, gossipEvent = "gossip", "said"
	benchServer, benchEvent   = "bench", "echo"
)

// A stub is a member without tables.
type stub struct {
	kernel  *transport.Kernel
	entry   *placement.Entry
	rec     *liveness.Rec
	replies chan<- message.Message
}

// startKernel starts a kernel whose links behave as those of a member with the default settings.
func startKernel(id, cookie string) (*transport.Kernel, error) {
	return transport.Start(context.Background(), transport.Config{
		ID: id, Addr: "127.0.0.1:0", Cookie: cookie,
		PingEvery: 5 * time.Second, PingTimeout: 15 * time.Second, QuietIdle: true, IdleTimeout: 30 * time.Second,
		BestEffort: []string{gossipServer}, Logger: slog.New(slog.DiscardHandler),
	})
}

// serve starts the stub's servers.
func (s *stub) serve() error {
	_, gossipErr := genserver.Start(s.kernel, gossipServer, func(_ context.Context, server *genserver.Server) error {
		genserver.Handle(server, gossipEvent, s.handleGossip)
		return nil
	})
	_, benchErr := genserver.Start(s.kernel, benchServer, func(_ context.Context, server *genserver.Server) error {
		genserver.Handle(server, benchEvent, func(_ context.Context, _ genserver.From, key string) (string, error) { return key, nil })
		return nil
	})
	return errors.Join(gossipErr, benchErr)
}

// handleGossip answers a gossip message as if the stub were a member with the same tables as the sender.
func (s *stub) handleGossip(ctx context.Context, from genserver.From, body []byte) (struct{}, error) {
	m, err := codec.ParseMessage(body)
	if err != nil {
		return struct{}{}, err
	}

	var reply message.Message
	switch m := m.(type) {
	case *message.Hello:
		// Echo the sender's ring and digest, so that it starts no anti-entropy.
		reply = &message.Hello{Ring: m.Ring, Self: s.entry, Rec: s.rec, Digest: m.Digest, Roster: m.Roster, Features: m.Features}
	case *message.Probe:
		// An ack without a digest means that the stub's digest equals the ping's.
		if ping, ok := m.Body.(*liveness.Ping); ok {
			reply = &message.Probe{Body: &liveness.Ack{Seq: ping.Seq, Round: ping.Round}}
		}
	case *message.Welcome, *message.Got:
		// These answer the stub's own requests. If the channel is full, drop the message: the request will be repeated.
		select {
		case s.replies <- m:
		default:
		}
	}

	if reply != nil {
		err = s.send(ctx, from.Node(), reply)
	}
	return struct{}{}, err
}

func (s *stub) send(ctx context.Context, to string, m message.Message) error {
	body, err := codec.AppendMessage(nil, m)
	if err != nil {
		return err
	}
	return genserver.Cast(ctx, s.kernel, gossipServer+"@"+to, gossipEvent, body)
}
