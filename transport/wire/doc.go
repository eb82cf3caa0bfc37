// Package wire encodes and decodes the protocol between nodes: preambles, record
// headers, frames, messages and CBOR bodies. It works on byte slices only, and
// does no I/O, timing or cryptography. See [the specification].
//
// A frame is a 4-byte length followed by one message, the CBOR array [kind, ...].
// [Append] encodes any [Msg] as a frame, and functions such as [AppendCall]
// encode one kind without a Msg. [ParseFrame] splits a frame off a byte stream,
// and [Parse] decodes it into a Msg whose slices alias the frame. These functions
// do not allocate, except to grow a destination slice or to repair invalid UTF-8.
//
// Messages use the core deterministic encoding of RFC 8949, and Parse requires it
// of the elements that it knows: shortest-form integers, definite lengths, every
// element within its limit, and no trailing bytes. For forward compatibility,
// Parse skips extra elements at the end of a message, and messages of the kinds
// reserved for later versions, provided that they are well-formed.
//
// [Marshal], [AppendBody] and [Unmarshal] encode and decode message bodies.
// [AppendStrict], [AppendDecodable] and [UnmarshalStrict] guard against losing data. All
// use a cached plan for each type, and fxamacker/cbor with strict options for the
// types and inputs that the plan does not cover.
//
// All functions are safe for concurrent use, but a Msg is not. The package
// imports only the standard library and fxamacker/cbor.
//
// [the specification]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/wire-format.md
package wire
