package wire

// A Name identifies a server on the receiving node, either by its full name or by
// an index that an earlier NAME message bound to it.
type Name struct {
	// Text is the full name, at most NameMax bytes of UTF-8. If it is empty, Index
	// is used.
	Text []byte

	// Index is the bound index. It is less than NamesMax.
	Index uint32
}

// A Msg is a decoded message of any kind. Each field's comment lists the kinds
// that use it. For other kinds, [Append] ignores the field and [Parse] leaves it
// zero.
//
// After Parse, the slices in a Msg alias the input.
type Msg struct {
	// Kind is the type of the message.
	Kind Kind

	// Lane is the priority of a CALL, CAST, MULTI or OPEN.
	Lane Lane

	// Mode is the purpose of the stream that an OPEN starts.
	Mode Mode

	// HasSize reports whether an OPEN declares its Size.
	HasSize bool

	// TTL is the time, in milliseconds, until a CALL or OPEN times out.
	TTL uint32

	// Corr is the correlation ID of a call (CALL, REPLY, ERROR, CANCEL, OPEN) or
	// of a monitor (MONITOR, DOWN, DEMONITOR).
	Corr uint64

	// Sid is the stream ID of an OPEN, DATA, CREDIT, END or STOP. In a CREDIT, 0
	// refers to the connection's flow-control window for requests.
	Sid uint64

	// Seq is the sequence number of a PING or PONG.
	Seq uint64

	// Count depends on Kind:
	//   - CREDIT: the number of bytes granted.
	//   - RELEASE: the number of bytes given up.
	//   - PING, PONG, ACK: the total number of requests accepted from the peer.
	//   - DROPPED: the number of casts discarded.
	Count uint64

	// Size is the total length in bytes of the stream that an OPEN starts, if
	// HasSize is set.
	Size uint64

	// Dst is the server of a CALL, CAST, CANCEL, MONITOR or DROPPED, or of an OPEN
	// that is a request. In a NAME, it holds both the index and the name.
	Dst Name

	// Dsts lists the 1 to DstsMax servers of a MULTI. Parse reuses its backing
	// array.
	Dsts []Name

	// Hdr is the header of a CALL, CAST, MULTI or OPEN, or nil if there is none.
	Hdr []byte

	// Body is the payload of a CALL, REPLY, CAST, MULTI or DATA, or of an OPEN for
	// which Mode.Streams is true.
	Body []byte

	// Code is the error code of an ERROR, DOWN, GOAWAY or DROPPED; it may be
	// empty. In an END it is nil if the stream is complete.
	Code []byte

	// Text is the human-readable message of an ERROR, DOWN, GOAWAY or DROPPED, or
	// of an END that has a Code.
	Text []byte

	// Data holds the details of an ERROR or GOAWAY, or nil if there are none.
	Data []byte
}
