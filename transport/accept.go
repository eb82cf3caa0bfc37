package transport

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// codeSameID tells a node that another one has its id.
const codeSameID = "same-id"

// accept takes the connections that other nodes make.
func (k *Kernel) accept() {
	err := k.gate.Serve(k.ctx, k.listener, k.welcome)
	if err != nil && k.ctx.Err() == nil {
		k.log.Error("listener stopped accepting connections", "err", err)
	}
}

// welcome runs the handshake of a connection that another node made.
func (k *Kernel) welcome(ctx context.Context, c net.Conn) error {
	local := k.handshakeConfig()
	s, err := session.Respond(ctx, c, &local)
	if err != nil {
		k.report(Event{Kind: Refused, Addr: c.RemoteAddr().String(), Reason: reasonDial(err), Err: err})
		return err
	}
	p := k.holdDialer(s.Peer())
	defer p.release()
	p.accept(newLink(k, p, s, c))
	return nil
}

// admit judges a peer that dials this node and whose key was verified.
func (k *Kernel) admit(peer Peer) error {
	if err := k.judge(peer); err != nil {
		return err
	}
	p := k.peer(peer.ID)
	switch {
	case p == nil:
		return nil
	case isClient(peer):
		return &StatusError{Code: codeSameID, Text: fmt.Sprintf("ID %q belongs to a node; choose another ID to connect as %v", peer.ID, peer.Role)}
	}
	return p.admit(peer)
}

// judge decides whether this node wants to be connected with a peer.
func (k *Kernel) judge(peer Peer) error {
	if k.config.Admit != nil { // first: its reason is the more specific one
		if err := k.config.Admit(peer); err != nil {
			return err
		}
	}
	if peer.ID == k.config.ID {
		return &StatusError{Code: codeSameID, Text: fmt.Sprintf("both nodes have the ID %q; node IDs must be unique", peer.ID)}
	}
	return nil
}

// admit lets a node connect, unless this node is about to connect to it: of two
// that dial each other the one with the smaller id succeeds. It changes nothing,
// for what it answers may be a recording.
func (p *peer) admit(about Peer) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link == nil && p.dialing && p.k.config.ID < about.ID && time.Since(p.tried) < dialTimeout && p.failed == nil {
		return errDuplicate()
	}
	return nil
}
