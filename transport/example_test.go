package transport_test

import (
	"bytes"
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/transport"
)

// shout is a Service that replies to each call with the body in upper case. Most
// programs use package genserver instead of implementing Service themselves.
type shout struct{}

func (shout) Deliver(d *transport.Delivery) bool {
	if !d.Call.IsZero() {
		d.Call.Reply(bytes.ToUpper(d.Body)) // if this fails, the caller gets an error too
	}
	return true
}

func (shout) Cancel(transport.CallRef)  {}
func (shout) LinkDown(transport.LinkID) {}

// This example starts two nodes with the same cookie, registers a service on one,
// and calls it from the other.
func Example() {
	ctx, cookie := context.Background(), transport.NewCookie()
	start := func(id string) *transport.Kernel {
		k, err := transport.Start(ctx, transport.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie})
		if err != nil {
			panic(err)
		}
		return k
	}
	ada, bob := start("ada"), start("bob")
	defer ada.Close()
	defer bob.Close()
	if err := bob.Register("shout", shout{}); err != nil {
		panic(err)
	}
	if _, err := ada.Connect(ctx, bob.Addr()); err != nil {
		panic(err)
	}

	answer, err := ada.Call(ctx, "bob", "shout", transport.Message{Body: []byte("hello")})
	fmt.Println(string(answer.Body), err)
	// Output: HELLO <nil>
}
