// Package flood floods a transport node on loopback with handshakes that use a wrong cookie, or with idle connections. It runs in
// its own process, so that it competes with the measured caller only for the machine's CPUs.
//
// Each handshake attempt replays one recorded first message of a real handshake with another cookie. That costs the sender almost
// nothing and the node as much as possible, because the message looks valid until its key is checked.
package flood

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/child"
	"github.com/clusterluck/clusterluck/transport"
)

// Flag is the first argument of the flooding process. It is for internal use.
const Flag = "-flood"

const (
	sources   = 64 // number of source addresses, from 127.0.0.2 up
	openMax   = 512
	answerMax = 15 * time.Second // timeout of a command
)

// The commands of the flooding process.
const (
	doKnock = "knock"
	doHold  = "hold"
	doLook  = "look"
	doEnd   = "end"
)

// An order is a command to the flooding process. If Addr is empty, the target is a listener in that process.
type order struct {
	Do    string `json:"do"`
	Addr  string `json:"addr,omitempty"`
	Hello []byte `json:"hello,omitempty"` // the handshake message to replay
	N     int    `json:"n,omitempty"`     // attempts per second, or connections to hold

	Patience time.Duration `json:"patience,omitempty"`
}

// A Count holds the outcomes of connection attempts.
type Count struct {
	Tried    int           `json:"tried"`
	Closed   int           `json:"closed"`   // closed without a reply, as required
	Answered int           `json:"answered"` // got at least one byte in reply
	Open     int           `json:"open"`     // not closed in time
	Failed   int           `json:"failed"`   // could not connect
	Skipped  int           `json:"skipped"`  // not tried, since too many were open
	Held     int           `json:"held"`     // still open, within their time limit
	Took     time.Duration `json:"took"`     // from the first attempt until End
}

// Came returns the number of attempts that connected.
func (c Count) Came() int { return c.Tried - c.Failed }

// Rate returns the number of attempts that connected per second.
func (c Count) Rate() float64 { return float64(c.Came()) / c.Took.Seconds() }

// Plus returns the sum of two counts.
func (c Count) Plus(o Count) Count {
	return Count{
		c.Tried + o.Tried, c.Closed + o.Closed, c.Answered + o.Answered, c.Open + o.Open,
		c.Failed + o.Failed, c.Skipped + o.Skipped, c.Held + o.Held, c.Took + o.Took,
	}
}

// Hello records the first handshake message of a node with a new random cookie.
func Hello() ([]byte, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	k, err := transport.Start(context.Background(), transport.Config{ID: "stranger", Cookie: transport.NewCookie()})
	if err != nil {
		return nil, err
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	go k.Connect(ctx, l.Addr().String())
	c, err := l.Accept()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return firstMessage(c)
}

// firstMessage reads from c until the initiator pauses to wait for an answer.
func firstMessage(c net.Conn) ([]byte, error) {
	var hello []byte
	buf := make([]byte, 4096)
	limit := answerMax
	for {
		if err := c.SetReadDeadline(time.Now().Add(limit)); err != nil {
			return nil, err
		}
		n, err := c.Read(buf)
		hello = append(hello, buf[:n]...)
		limit = 200 * time.Millisecond
		if err != nil {
			if len(hello) > 0 && errors.Is(err, os.ErrDeadlineExceeded) {
				return hello, nil
			}
			return nil, fmt.Errorf("no first message: %w", err)
		}
	}
}

// A Flooder controls the flooding process.
type Flooder struct {
	// Patience is how long a connection may stay open before it is counted as Open. A node closes it within 5 s. The default is 6
	// s.
	Patience time.Duration
	child    *child.Child
}

// Start starts the flooding process, which is idle until Begin or Hold.
func Start() (*Flooder, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c, err := child.Start(exec.Command(self, Flag))
	if err != nil {
		return nil, err
	}
	return &Flooder{6 * time.Second, c}, nil
}

// Begin starts sending hello to addr, on the given number of new connections per second. If addr is empty, the process floods its
// own listener, which closes every connection. That is the control for the cost of sharing the machine.
func (f *Flooder) Begin(addr string, hello []byte, second int) error {
	_, err := f.give(order{Do: doKnock, Addr: addr, Hello: hello, N: second, Patience: f.Patience})
	return err
}

// Hold starts opening n idle connections to addr. If addr is empty, they go to the process's own listener, which closes them.
func (f *Flooder) Hold(addr string, n int) error {
	_, err := f.give(order{Do: doHold, Addr: addr, N: n, Patience: f.Patience})
	return err
}

// Look waits until Hold has opened all its connections, and returns the outcomes so far.
func (f *Flooder) Look() (Count, error) { return f.give(order{Do: doLook}) }

// End stops the flood, waits until every attempt has an outcome, and returns the totals since Begin or Hold.
func (f *Flooder) End() (Count, error) { return f.give(order{Do: doEnd}) }

// Close ends the process.
func (f *Flooder) Close() error { return f.child.Stop() }

func (f *Flooder) give(o order) (c Count, err error) {
	line, err := json.Marshal(o)
	if err != nil {
		return c, err
	}
	answer, err := f.child.Ask(string(line), answerMax)
	if err == nil {
		err = json.Unmarshal([]byte(answer), &c)
	}
	return c, err
}
