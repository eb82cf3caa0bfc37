package system

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/system/orderpb"
)

// A Kind is a system's role in the goals.
type Kind string

const (
	// Ours is this project.
	Ours Kind = "ours"
	// Variant is this project with an opt-in feature.
	Variant Kind = "ours, opt-in"
	// Rival is an alternative that the goals compare with. It encrypts if it can.
	Rival Kind = "alternative"
	// Plain is the unencrypted variant of an alternative that can encrypt. It is shown for reference, and the goals consider it
	// only within a process.
	Plain Kind = "plain"
	// Floor is a lower bound: raw bytes on a socket, or a channel.
	Floor Kind = "lower bound"
)

// The names of the variants.
const (
	// ResolvedHandle sends through a genserver.Target.
	ResolvedHandle = "resolved handle"
	// Inline runs its server in the delivering goroutine.
	Inline = "inline server"
	// Borrowing has a handler that borrows the bodies of casts.
	Borrowing = "borrowing handler"
)

// A System is a messaging implementation between processes or goroutines.
type System struct {
	Name string
	Kind Kind
	Note string
	// Encrypted is the name of the same system with encryption, if this one is Plain.
	Encrypted string
	// CallsMax is the largest number of calls that may be outstanding. 0 means
	// that there is no limit.
	CallsMax int
	// Codec names the encoding of an [Order]. It is set if and only if the client
	// is a [StructCaller].
	Codec string
	// Serve starts the serving side. It is nil for a system that is measured
	// within a process only.
	Serve func(*Sink) (*Server, error)
	// Dial connects to a server of another process.
	Dial func(addr string) (Client, error)
	// Local starts a server in the calling process. It is nil for a system that always uses the network.
	Local func() (Local, error)
}

// A Server is the serving side of a system.
type Server struct {
	Addr  string // the argument for Dial; it contains no spaces
	Close func()
}

// A Client is the calling side of a system.
type Client interface {
	// Call sends a request and returns the reply, which may reuse the memory of rep. It is safe for concurrent use, up to
	// CallsMax calls.
	Call(rep, req []byte) ([]byte, error)
	// Cast sends a message to the sink of the server. One goroutine casts at a
	// time; others may call meanwhile. The body must not change afterwards.
	Cast(body []byte) error
	// Flush sends the casts that the client has buffered.
	Flush() error
	Close() error
}

// A Reporter is a client that learns of casts that were lost after it accepted them.
type Reporter interface {
	// Reported returns the total number of such casts.
	Reported() int
}

// A Streamer is a client that has a better way to transfer many bytes than
// casts of 64 KiB.
type Streamer interface {
	// Stream transfers n bytes to the server and returns when the server has
	// read them.
	Stream(n int) error
}

// A Local is a server within the process. The loops are in the adapter, so that
// no call through an interface is timed.
type Local interface {
	// Calls makes n calls one after the other.
	Calls(n int) error
	// Casts makes n casts and returns when the last has been handled.
	Casts(n int) error
	Close()
}

// All returns the systems that are written in Go, ours first.
func All() []System {
	orderpb.Register()
	return slices.Concat(
		[]System{genServer(), resolvedHandle(), inlineServer(), borrowingHandler(), channel(), pingPong(), multiplexed()},
		netRPC(), grpcUnary(), grpcStream(), drpcPool(), natsServer(), protoActor(),
	)
}

// ByName returns the system of that name.
func ByName(name string) (System, error) {
	for _, s := range slices.Concat(All(), Routed(), Guide(false), Guide(true), Fleets()) {
		if s.Name == name {
			return s, nil
		}
	}
	return System{}, fmt.Errorf("system %q: no such system", name)
}
