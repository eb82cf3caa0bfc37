package transport

import (
	"fmt"
	"io"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// Bounds of streams.
const (
	streamCredit = 256 << 10 // bytes that a writer may be ahead of its reader
	grantMin     = 16 << 10  // smallest grant of credit, in bytes
	streamsMax   = 1024      // streams that a peer may have open at once
	unreadMax    = 72        // limit on unread data in windows, including ended streams; by default enough for streamsMax

	streamMax = streamCredit + wire.ChunkMax // bytes that an open stream may have unread
)

// inStreams are the streams that the peer writes on a link.
type inStreams struct {
	mu       sync.Mutex
	byID     map[uint64]inStream
	requests bodies
	answers  bodies
	err      error
	none     cond // signaled when no stream is open

	promised atomic.Int64 // reserved bytes: streamMax for each open stream, and the unread chunks of ended ones
}

// promise reserves memory for one more streamReader, and reports whether it could. A
// failure is not a protocol violation: the peer cannot know how far behind the readers
// are.
func (s *inStreams) promise(window int) bool {
	if s.promised.Add(streamMax) > unreadMax*int64(window) {
		s.promised.Add(-streamMax)
		return false
	}
	return true
}

// An inStream receives the chunks of one stream.
type inStream interface {
	data(chunk []byte) error
	end(err error) // err is nil if the stream is complete
}

// add begins a stream.
func (s *inStreams) add(sid uint64, in inStream) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
		return s.err
	case s.byID[sid] != nil:
		return protocolError("stream %d is already open", sid)
	case len(s.byID) >= streamsMax:
		return protocolError("more than %d open streams", streamsMax)
	}
	if s.byID == nil {
		s.byID = make(map[uint64]inStream)
	}
	s.byID[sid] = in
	if a, ok := in.(*assembly); ok {
		a.kind().open = append(a.kind().open, a)
	}
	return nil
}

// get returns an open stream, or nil.
func (s *inStreams) get(sid uint64) inStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[sid]
}

// remove forgets a stream.
func (s *inStreams) remove(sid uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, sid)
	s.signalNone()
}

// signalNone signals none if no stream is open. s is locked.
func (s *inStreams) signalNone() {
	if len(s.byID) == 0 {
		s.none.broadcast()
	}
}

// ended returns a channel that is closed once no stream is open.
func (s *inStreams) ended() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	none := s.none.wait()
	s.signalNone()
	return none
}

// len returns how many streams are open.
func (s *inStreams) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byID)
}

// fail breaks all streams.
func (s *inStreams) fail(err error) {
	s.mu.Lock()
	open := s.byID
	s.byID, s.err = nil, err
	s.signalNone()
	s.mu.Unlock()
	for _, in := range open {
		in.end(err)
	}
}

// A streamReader is the reading end of a stream. Only one goroutine may read from it.
type streamReader struct {
	link *link
	sid  uint64

	mu     sync.Mutex
	more   sync.Cond
	chunks []*chunk
	held   int // bytes in chunks
	read   int // bytes read and not yet granted again
	err    error
	closed bool
	over   bool // settle has released the reservation
}

// newStreamReader returns a reader for a stream whose memory was reserved by promise.
func newStreamReader(l *link, sid uint64) *streamReader {
	r := &streamReader{link: l, sid: sid}
	r.more.L = &r.mu
	return r
}

// Read blocks until data is available. After the last byte it returns io.EOF, or the
// writer's error if the stream was aborted.
func (r *streamReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	for len(r.chunks) == 0 && r.err == nil && !r.closed && len(p) > 0 {
		r.more.Wait()
	}
	var n int
	var err error
	switch {
	case r.closed:
		err = io.ErrClosedPipe
	case len(p) == 0:
	case len(r.chunks) > 0:
		c := r.chunks[0]
		n = copy(p, c.b[c.r:c.w])
		if c.r += n; c.r == c.w {
			r.recycle(c)
			r.chunks[0] = nil
			r.chunks = r.chunks[1:]
		}
	default:
		err = r.err
	}
	r.held -= n
	r.read += n
	grant := 0
	if r.read >= grantMin && r.err == nil {
		grant, r.read = r.read, 0
	}
	r.mu.Unlock()
	if grant > 0 {
		r.link.credit(r.sid, grant)
	}
	return n, err
}

// Close discards unread data and tells the writer to stop.
func (r *streamReader) Close() error {
	r.mu.Lock()
	stop := !r.closed && r.err == nil
	r.settle()
	for _, c := range r.chunks {
		r.recycle(c)
	}
	r.closed, r.chunks, r.held = true, nil, 0
	r.more.Broadcast()
	r.mu.Unlock()
	if stop {
		r.link.stopStream(r.sid)
	}
	return nil
}

func (r *streamReader) data(chunk []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil
	}
	if r.held+r.read+len(chunk) > streamMax {
		return protocolError("stream %d exceeds its credit by %d bytes", r.sid, r.held+r.read+len(chunk)-streamCredit)
	}
	r.held += len(chunk)
	r.add(chunk)
	r.more.Signal()
	return nil
}

// A chunk holds the unread stream data b[r:w].
type chunk struct {
	r, w int
	b    []byte
}

// Chunk sizes are powers of two, from 512 bytes to the payload of one frame.
const (
	chunkBits = 9
	chunkLens = 6
)

// chunks holds one pool for each size. Copying data into chunks is cheaper than
// replacing the slabs that it would otherwise keep alive.
var chunks [chunkLens]sync.Pool

// chunkLen returns the smallest size class that fits n bytes, or else the largest.
func chunkLen(n int) int {
	return min(max(bits.Len(uint(n-1))-chunkBits, 0), chunkLens-1)
}

// add appends data. Chunk sizes double, so that a short stream uses little memory. r is
// locked.
func (r *streamReader) add(data []byte) {
	for len(data) > 0 {
		last := len(r.chunks) - 1
		if last < 0 || r.chunks[last].w == len(r.chunks[last].b) {
			n := len(data)
			if last >= 0 {
				n = max(n, 2*len(r.chunks[last].b))
			}
			r.chunks = append(r.chunks, newChunk(n))
			last++
		}
		c := r.chunks[last]
		n := copy(c.b[c.w:], data)
		c.w += n
		data = data[n:]
	}
}

// newChunk returns a chunk of the size class for n bytes.
func newChunk(n int) *chunk {
	i := chunkLen(n)
	c, _ := chunks[i].Get().(*chunk)
	if c == nil {
		c = &chunk{b: make([]byte, 1<<(chunkBits+i))}
	}
	c.r, c.w = 0, 0
	return c
}

// recycle returns c to its pool. r is locked.
func (r *streamReader) recycle(c *chunk) {
	if r.over {
		r.link.ins.promised.Add(-int64(len(c.b)))
	}
	chunks[chunkLen(len(c.b))].Put(c)
}

// settle replaces the reservation of an ended stream with the size of its unread
// chunks. r is locked.
func (r *streamReader) settle() {
	if r.over {
		return
	}
	r.over = true
	left := -streamMax
	for _, c := range r.chunks {
		left += len(c.b)
	}
	r.link.ins.promised.Add(int64(left))
}

func (r *streamReader) end(err error) {
	if err == nil {
		err = io.EOF
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = err
	}
	r.settle()
	r.more.Broadcast()
}

// bodies holds the incomplete chunked bodies of either requests or replies.
type bodies struct {
	open []*assembly // oldest first
	held int         // bytes in open
}

// States of an assembly.
const (
	assembling = iota
	assembled
	broken
)

// An assembly collects a chunked body. The oldest assembly of its kind is always within
// the memory limit; the others get credit only while the total is.
//
// Request bodies are also subject to the backlog. While it holds too many complete
// bodies, only those at the head of a queue get credit, and none does while too many
// wait for full services. Replies are exempt, because a full service may itself be
// waiting for a reply.
type assembly struct {
	link    *link
	sid     uint64
	size    int    // as announced
	request bool   // it is the body of a request
	done    func() // called once, when the body is complete or aborted
	buf     []byte
	credit  int // bytes that the peer may still send
	state   int
	over    bool // the body was delivered or discarded
	first   bool // its request is at the head of its backlog queue
	err     error
}

func newAssembly(l *link, m *wire.Msg) *assembly {
	return &assembly{link: l, sid: m.Sid, size: int(m.Size), request: m.Mode.Request(), credit: ahead(m)}
}

// ahead returns how many bytes of a body may be sent without waiting for credit. For a
// request, they are charged to the window together with the OPEN frame.
func ahead(m *wire.Msg) int {
	if m.Mode.Streams() {
		return 0
	}
	return int(min(m.Size, streamCredit))
}

// kind returns the bodies to which a belongs. The streams are locked.
func (a *assembly) kind() *bodies {
	if a.request {
		return &a.link.ins.requests
	}
	return &a.link.ins.answers
}

// result returns the state of a, and the body if it is complete.
func (a *assembly) result() ([]byte, int) {
	s := &a.link.ins
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.state == assembled {
		return a.buf, assembled
	}
	return nil, a.state
}

func (a *assembly) data(chunk []byte) error {
	s := &a.link.ins
	s.mu.Lock()
	if a.state != assembling {
		s.mu.Unlock()
		return nil
	}
	if len(chunk) > a.credit || len(a.buf)+len(chunk) > a.size {
		s.mu.Unlock()
		return protocolError("stream %d exceeds its declared size of %d bytes or its credit", a.sid, a.size)
	}
	if a.buf == nil {
		a.buf = make([]byte, 0, min(a.size, streamCredit)) // do not trust the declared size
	}
	a.buf = append(a.buf, chunk...)
	a.credit -= len(chunk)
	a.kind().held += len(chunk)
	grants := a.kind().grants()
	s.mu.Unlock()
	a.link.grant(grants)
	return nil
}

func (a *assembly) end(err error) {
	s := &a.link.ins
	s.mu.Lock()
	if a.state != assembling {
		s.mu.Unlock()
		return
	}
	if err == nil && len(a.buf) != a.size {
		err = fmt.Errorf("got %d bytes, want %d: %w", len(a.buf), a.size, io.ErrUnexpectedEOF)
	}
	kind := a.kind()
	kind.held -= len(a.buf)
	for i, b := range kind.open {
		if b == a {
			kind.open = append(kind.open[:i], kind.open[i+1:]...)
			break
		}
	}
	a.state, a.err = assembled, err
	switch {
	case err != nil:
		a.state, a.buf = broken, nil
	case a.over:
		a.buf = nil
	case a.request:
		a.link.peer.backlog.bodies.Add(int64(len(a.buf)))
	}
	grants := kind.grants()
	s.mu.Unlock()
	a.link.grant(grants)
	a.done()
}

// release frees a request body that was delivered or discarded, and grants credit to
// others.
func (a *assembly) release() {
	l := a.link
	l.ins.mu.Lock()
	if !a.over && a.state == assembled {
		l.peer.backlog.bodies.Add(-int64(len(a.buf)))
		a.buf = nil
	}
	a.over = true
	l.ins.mu.Unlock()
	l.grantBodies()
	if now := l.peer.current(); now != nil && now != l {
		now.grantBodies()
	}
}

// lead records that the body's request has reached the head of its backlog queue.
func (a *assembly) lead() {
	a.link.ins.mu.Lock()
	was := a.first
	a.first = true
	a.link.ins.mu.Unlock()
	if !was {
		a.link.grantBodies()
	}
}

// grantBodies grants credit to the request bodies that may now continue.
func (l *link) grantBodies() {
	l.ins.mu.Lock()
	grants := l.ins.requests.grants()
	l.ins.mu.Unlock()
	l.grant(grants)
}

type grant struct {
	sid uint64
	n   int
}

func (l *link) grant(grants []grant) {
	for _, g := range grants {
		l.credit(g.sid, g.n)
	}
}

// grants computes the additional credit for each body. The streams are locked.
func (b *bodies) grants() []grant {
	var out []grant
	for i, a := range b.open {
		if i > 0 && b.held > 4*a.link.k.config.BodyMax {
			break
		}
		if a.request && !a.link.peer.backlog.bears(a.first) {
			continue
		}
		left := a.size - len(a.buf)
		if n := min(streamCredit, left) - a.credit; n >= grantMin || n > 0 && left <= streamCredit {
			a.credit += n
			out = append(out, grant{a.sid, n})
		}
	}
	return out
}

// credit grants the peer n more bytes on a stream.
func (l *link) credit(sid uint64, n int) {
	l.out.control(func(b []byte) []byte { return wire.AppendCredit(b, sid, uint64(n)) })
}

// stopStream removes a stream and tells the peer to stop writing it.
func (l *link) stopStream(sid uint64) {
	l.ins.remove(sid)
	l.out.control(func(b []byte) []byte { return wire.AppendStop(b, sid) })
}
