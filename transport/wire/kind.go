package wire

import "strconv"

// A Kind is the type of a message. It is the first element of the message's
// array.
type Kind uint8

// The message kinds of version 1.
const (
	KindCall      Kind = 1  // a request that expects a reply
	KindReply     Kind = 2  // a successful reply
	KindError     Kind = 3  // an error reply
	KindCast      Kind = 4  // a one-way request
	KindCancel    Kind = 5  // cancels a call
	KindOpen      Kind = 6  // starts a stream; see Mode
	KindData      Kind = 7  // a chunk of a stream
	KindCredit    Kind = 8  // grants flow-control credit
	KindEnd       Kind = 9  // completes or aborts a stream
	KindMonitor   Kind = 10 // starts monitoring a server
	KindDown      Kind = 11 // reports that a monitored server terminated
	KindDemonitor Kind = 12 // cancels a monitor
	KindPing      Kind = 13 // a keepalive or round-trip probe
	KindPong      Kind = 14 // the reply to a ping
	KindGoAway    Kind = 15 // begins a graceful close; no new requests
	KindMulti     Kind = 16 // a cast to several servers on one node
	KindStop      Kind = 17 // asks the writer of a stream to stop
	KindName      Kind = 18 // binds an index to a server name
	KindAck       Kind = 19 // acknowledges accepted requests
	KindDropped   Kind = 20 // reports discarded casts
	KindBlocked   Kind = 32 // asks for a larger window for requests
	KindRelease   Kind = 33 // gives up credit for requests
)

// kindFree is the lowest optional kind. A receiver ignores unknown kinds from this value on.
const kindFree = 32

// Known reports whether version 1 defines k. [Parse] also accepts the kinds
// reserved for later versions; the caller must ignore those messages.
func (k Kind) Known() bool {
	return k >= KindCall && k <= KindDropped || k == KindBlocked || k == KindRelease
}

// String returns the name of the kind as in [the specification], such as "CALL", or "kind
// N" if it is unknown.
//
// [the specification]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/wire-format.md
func (k Kind) String() string {
	switch k {
	case KindCall:
		return "CALL"
	case KindReply:
		return "REPLY"
	case KindError:
		return "ERROR"
	case KindCast:
		return "CAST"
	case KindCancel:
		return "CANCEL"
	case KindOpen:
		return "OPEN"
	case KindData:
		return "DATA"
	case KindCredit:
		return "CREDIT"
	case KindEnd:
		return "END"
	case KindMonitor:
		return "MONITOR"
	case KindDown:
		return "DOWN"
	case KindDemonitor:
		return "DEMONITOR"
	case KindPing:
		return "PING"
	case KindPong:
		return "PONG"
	case KindGoAway:
		return "GOAWAY"
	case KindMulti:
		return "MULTI"
	case KindStop:
		return "STOP"
	case KindName:
		return "NAME"
	case KindAck:
		return "ACK"
	case KindDropped:
		return "DROPPED"
	case KindBlocked:
		return "BLOCKED"
	case KindRelease:
		return "RELEASE"
	}
	return "kind " + strconv.Itoa(int(k))
}

// A Lane is the priority class of a request. Urgent requests overtake normal
// ones; order is preserved within a lane.
type Lane uint8

// The lanes of version 1.
const (
	LaneNormal Lane = 0
	LaneUrgent Lane = 1
)

// A Mode specifies the purpose of the stream that an OPEN message starts.
type Mode uint8

// The modes of version 1.
const (
	ModeCall        Mode = 0 // the stream is the body of a call
	ModeCast        Mode = 1 // the stream is the body of a cast
	ModeReply       Mode = 2 // the stream is the body of a reply
	ModeCallStream  Mode = 3 // a call, with a stream for the handler to read
	ModeReplyStream Mode = 4 // a reply, with a stream for the caller to read
)

// Request reports whether an OPEN with this mode is a call or a cast, and
// therefore names a server. The other modes are replies.
func (o Mode) Request() bool { return o == ModeCall || o == ModeCast || o == ModeCallStream }

// Streams reports whether an OPEN with this mode carries an inline body in
// addition to its stream. In the other modes, the stream is the body.
func (o Mode) Streams() bool { return o == ModeCallStream || o == ModeReplyStream }
