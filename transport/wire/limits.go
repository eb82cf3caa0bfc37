package wire

// Limits of format version 1. Decoding rejects anything that exceeds them. The
// Append functions truncate error codes and texts but check no other limit, so
// their callers must.
const (
	// FrameMax is the maximum size of a frame in bytes, excluding its length
	// prefix.
	FrameMax = 128 << 10

	// BodyMax is the maximum size of a body in a single frame, and of an error's
	// data. It allows a 64 KiB payload plus 1 KiB for a server's envelope.
	BodyMax = 65 << 10

	// ChunkMax is the maximum size of the chunk in a DATA message.
	ChunkMax = 16 << 10

	// HdrMax is the maximum size of a request header.
	HdrMax = 4 << 10

	// NameMax is the maximum length of a server name in bytes.
	NameMax = 255

	// NamesMax is the maximum number of names that a sender can bind to indexes on
	// one connection.
	NamesMax = 4096

	// DstsMax is the maximum number of servers in a MULTI message.
	DstsMax = 128

	// CodeMax is the maximum length of an error code in bytes.
	CodeMax = 64

	// TextMax is the maximum length of an error text in bytes.
	TextMax = 1024

	// NestMax is the maximum nesting depth of arrays and maps in a frame or a
	// body.
	NestMax = 16

	// ItemsMax is the maximum number of elements in an array, or pairs in a map,
	// within a body.
	ItemsMax = 1 << 16
)

// FrameHeaderLen is the size in bytes of a frame's length prefix.
const FrameHeaderLen = 4
