package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A cluster is the set of stubs. The first one announces the others.
type cluster struct {
	rng    *rand.Rand
	stubs  []*stub
	ring   message.Identity
	rumors uint64 // the number of rumors sent

	cookie, realID, realAddr string

	// replies receives the WELCOME and GOT messages of the real node.
	replies chan message.Message
}

func newCluster() *cluster {
	return &cluster{rng: random.New(), replies: make(chan message.Message, 16)}
}

func (c *cluster) close() {
	for _, s := range c.stubs {
		s.kernel.Abort()
	}
}

// meet starts the first stub, and forms a ring with the real node.
func (c *cluster) meet(addr, cookie string) error {
	c.realAddr, c.cookie = addr, cookie
	first, err := c.startStub()
	if err != nil {
		return err
	}
	if c.realID, err = first.kernel.Connect(context.Background(), addr); err != nil {
		return err
	}

	meet := &message.Meet{Ticket: 1, Rec: first.rec, Features: message.AllFeatures}
	err = c.ask(meet, func(m message.Message) bool {
		welcome, ok := m.(*message.Welcome)
		if ok {
			c.ring = message.Identity{Name: welcome.Ring}.With(welcome.RingIDs)
		}
		return ok
	})
	if err != nil {
		return err
	}
	return c.announce([]*stub{first})
}

// add starts n stubs, and returns once the real node has merged their entries.
func (c *cluster) add(n, batch int, gap time.Duration) error {
	for start := time.Now(); n > 0; n -= batch {
		from := len(c.stubs)
		for range min(n, batch) {
			if _, err := c.startStub(); err != nil {
				return err
			}
		}
		if err := c.announce(c.stubs[from:]); err != nil {
			return err
		}

		start = start.Add(gap)
		time.Sleep(time.Until(start))
	}
	return nil
}

// announce sends the rumor that the stubs have joined.
func (c *cluster) announce(joined []*stub) error {
	c.rumors++
	rumor := &message.Rumor{Ring: c.ring, Self: c.stubs[0].entry, Pass: message.PassAll, Ack: c.rumors}
	for _, s := range joined {
		rumor.Entries = append(rumor.Entries, s.entry)
		rumor.Recs = append(rumor.Recs, s.rec)
	}
	return c.ask(rumor, func(m message.Message) bool {
		got, ok := m.(*message.Got)
		return ok && got.Ack == rumor.Ack
	})
}

// ask sends m from the first stub until the real node's reply arrives. That node ignores a message
// that overtakes the HELLO of a new link.
func (c *cluster) ask(m message.Message, answers func(message.Message) bool) error {
	const tries, wait = 120, 250 * time.Millisecond
	for range tries {
		if err := c.stubs[0].send(context.Background(), c.realID, m); err != nil {
			return err
		}
		for timeout := time.After(wait); timeout != nil; {
			select {
			case reply := <-c.replies:
				if answers(reply) {
					return nil
				}
			case <-timeout:
				timeout = nil
			}
		}
	}
	return fmt.Errorf("no reply to %T within %v", m, tries*wait)
}

// call calls the real node from random stubs. It returns the first failure.
func (c *cluster) call(lasts, gap time.Duration) error {
	failed := make(chan error, 1)
	var calls sync.WaitGroup
	start := time.Now()
	for at := time.Duration(0); at < lasts; at += gap {
		time.Sleep(at - time.Since(start))
		from := c.stubs[c.rng.IntN(len(c.stubs))].kernel
		calls.Go(func() {
			known := from.Know(c.realID, c.realAddr)
			_, err := genserver.Call[string](context.Background(), from, benchServer+"@"+c.realID, benchEvent, "key")
			if err = errors.Join(known, err); err != nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
	calls.Wait()
	close(failed)
	return <-failed
}

// startStub starts a stub that is not announced yet.
func (c *cluster) startStub() (*stub, error) {
	id := fmt.Sprintf("stub-%05d", len(c.stubs))
	k, err := startKernel(id, c.cookie)
	if err != nil {
		return nil, err
	}

	now, author := time.Now(), placement.NewAuthor(c.rng)
	rec := liveness.Boot(now, liveness.Rec{Node: id, Addr: k.Addr()}, c.rng)
	op := placement.Op{Kind: placement.Present, Reason: placement.Met, Addr: k.Addr(), By: id}
	s := &stub{kernel: k, entry: author.Write(now, nil, id, op), rec: &rec, replies: c.replies}
	c.stubs = append(c.stubs, s)
	return s, s.serve()
}
