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
	grantMin     = 16 << 10  // bytes that were read before the writer is granted as many
	streamsMax   = 1024      // streams that a peer may have open at once
	unreadMax    = 72        // windows of memory for what is left unread, also of streams that have ended: by default enough for streamsMax

	streamMax = streamCredit + wire.ChunkMax // bytes that an open stream may have unread
)

// inStreams are the streams that the peer writes on a link.
type inStreams struct {
	mu       sync.Mutex
	byID     map[uint64]inStream
	requests bodies
	answers  bodies
	err      error
	none     cond // tells that no stream is open

	promised atomic.Int64 // bytes of memory for readers of streams: streamMax for an open one, and what is left of one that has ended
}

// promise reports whether there is memory for one more stream that is read, and sets it
// aside. A peer that is refused one has done nothing wrong: it cannot know how far behind
// the readers of its streams are.
func (s *inStreams) promise(window int) bool {
	if s.promised.Add(streamMax) > unreadMax*int64(window) {
		s.promised.Add(-streamMax)
		return false
	}
	return true
}

// An inStream takes the chunks of one stream.
type inStream interface {
	data(chunk []byte) error
	end(err error) // nil: complete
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

// get returns a stream, nil if it is not open: its reader stopped.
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

// signalNone tells those who asked that no stream is open. s is locked.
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

// A streamReader lets one goroutine read what the peer streams.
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
	over   bool // only what is left of it takes memory
}

// newStreamReader returns the reader of a stream for which memory was promised.
func newStreamReader(l *link, sid uint64) *streamReader {
	r := &streamReader{link: l, sid: sid}
	r.more.L = &r.mu
	return r
}

// Read waits for data. After the last byte it returns io.EOF if the writer
// reached its end, and otherwise why it did not.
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

// Close tells the writer that nobody reads on.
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

// A chunk holds what a stream brought and nobody has read: of b, from r to w.
type chunk struct {
	r, w int
	b    []byte
}

// Chunks are as long as a power of two, from 512 bytes to what a frame brings.
const (
	chunkBits = 9
	chunkLens = 6
)

// chunks are shared by all streams, by length. What comes is copied into them, which
// costs less than new memory for the input that it would otherwise keep.
var chunks [chunkLens]sync.Pool

// chunkLen returns which length of chunks has room for n bytes. If none has, it is
// the greatest.
func chunkLen(n int) int {
	return min(max(bits.Len(uint(n-1))-chunkBits, 0), chunkLens-1)
}

// add appends data. Each chunk is twice as long as the one before, so that a stream
// that brings little takes little. r is locked.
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

// newChunk returns a chunk for n bytes, or as long as chunks get.
func newChunk(n int) *chunk {
	i := chunkLen(n)
	c, _ := chunks[i].Get().(*chunk)
	if c == nil {
		c = &chunk{b: make([]byte, 1<<(chunkBits+i))}
	}
	c.r, c.w = 0, 0
	return c
}

// recycle ends what newChunk began. r is locked.
func (r *streamReader) recycle(c *chunk) {
	if r.over {
		r.link.ins.promised.Add(-int64(len(c.b)))
	}
	chunks[chunkLen(len(c.b))].Put(c)
}

// settle counts, once nothing more comes, what is there in place of what was promised. r
// is locked.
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

// bodies are those of one kind that a peer is sending.
type bodies struct {
	open []*assembly // that are not complete, oldest first
	held int         // bytes in open
}

// States of an assembly.
const (
	assembling = iota
	assembled
	broken
)

// An assembly collects a body that comes in chunks. The oldest of a link may
// always go on; the others only while all together stay within bounds. While too
// much of requests waits, only those bodies go on that others wait for; and none
// while too much waits for services that are busy. Answers never wait for those, as
// such a service may wait for an answer itself.
type assembly struct {
	link    *link
	sid     uint64
	size    int    // as announced
	request bool   // it is the body of a request
	done    func() // called once, when the body is complete or will never be
	buf     []byte
	credit  int // bytes that the peer may still send
	state   int
	over    bool // nobody wants the body any more
	first   bool // nothing stands before its request
	err     error
}

func newAssembly(l *link, m *wire.Msg) *assembly {
	return &assembly{link: l, sid: m.Sid, size: int(m.Size), request: m.Mode.Request(), credit: ahead(m)}
}

// ahead returns how much of a body its writer may send at once. For a request
// that is taken off the window, with the frame of the OPEN.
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

// result returns the body, if it is complete, and whether it is.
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
		a.buf = make([]byte, 0, min(a.size, streamCredit)) // the size is only what the peer says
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

// release says that the body of a request was delivered, or is not wanted any
// more. Others may go on.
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

// lead says that nothing stands before the request of a body.
func (a *assembly) lead() {
	a.link.ins.mu.Lock()
	was := a.first
	a.first = true
	a.link.ins.mu.Unlock()
	if !was {
		a.link.grantBodies()
	}
}

// grantBodies lets bodies of requests go on that waited for others.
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

// grants returns what the writers of bodies may send on top. The streams are
// locked.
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

// credit lets the peer send more of a stream.
func (l *link) credit(sid uint64, n int) {
	l.out.control(func(b []byte) []byte { return wire.AppendCredit(b, sid, uint64(n)) })
}

// stopStream tells the peer that nobody reads its stream, and forgets it.
func (l *link) stopStream(sid uint64) {
	l.ins.remove(sid)
	l.out.control(func(b []byte) []byte { return wire.AppendStop(b, sid) })
}
