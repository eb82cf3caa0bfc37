package transport

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// slabSize is the memory that input is read into. What arrived stays in it, so
	// that a body is not copied; only the free end is used again.
	slabSize = 64 << 10

	// ownMin is the length from which on a frame that does not come in one piece
	// has memory of its own. It keeps no slab, and no slab keeps it.
	ownMin = 16 << 10
)

// A slab is memory that is read into.
type slab struct {
	free  []byte // its free end
	piece *byte  // tells it from others, and does not keep it
}

// slabs are shared by all links, so that an idle link holds none.
var slabs = sync.Pool{New: func() any { return new(slab) }}

// An input is what the reader of a link has read and not yet handled.
type input struct {
	slab *slab  // nil: none
	part []byte // the beginning of a frame: it ends where the free end of slab begins, or is alone
	own  bool   // it is alone, in memory of the length of its frame
}

// readAll reads frames until the link ends, and returns why it did.
func (l *link) readAll() error {
	var in input
	for {
		if l.sess.Buffered() == 0 {
			in.releaseSlab()
			l.in.forget()
		}
		l.in.tell()
		if l.in.called { // let the server answer before more is read, which may be long
			l.in.called = false
			runtime.Gosched()
		}
		n := l.sess.Wait()
		if n == 0 && l.sess.Woken() {
			if in.slab == nil && !in.own {
				return errRelieved
			}
			continue
		}
		if err := in.next(l, n); err != nil {
			return err
		}
	}
}

// next reads a record of n bytes and handles the frames that are whole by it.
func (in *input) next(l *link, n int) error {
	if in.own && len(in.part)+n <= cap(in.part) {
		b, err := l.sess.Read(in.part)
		if err != nil {
			return err
		}
		l.noteRead(len(b) - len(in.part))
		in.part = b
		return in.finish(l)
	}
	var before []byte
	if !in.own {
		before = in.part
	}
	before = in.reserve(before, n)
	b, err := l.sess.Read(before)
	if err != nil {
		return err
	}
	l.noteRead(len(b) - len(before))
	var rest []byte
	if in.own { // this record has the end of the frame, and more
		end := min(len(b), cap(in.part)-len(in.part))
		in.part, rest = append(in.part, b[:end]...), b[end:]
		if err := in.finish(l); err != nil || in.own {
			in.slab.free = b[:0]
			return err
		}
	} else {
		rest = b
	}
	l.in.kept, l.in.piece = false, in.slab.piece
	left, err := l.frames(rest)
	if err != nil {
		return err
	}
	switch {
	case l.in.kept: // the memory before it is that of messages now
		in.keep(left, left[:0])
	default:
		in.keep(left, b[:0])
	}
	return nil
}

// releaseSlab gives back the slab, if nothing in it waits for more.
func (in *input) releaseSlab() {
	if in.slab == nil || len(in.part) > 0 && !in.own {
		return
	}
	slabs.Put(in.slab)
	if in.slab = nil; !in.own {
		in.part = nil // it would keep the slab, empty as it is
	}
}

// noteRead notes that n bytes came.
func (l *link) noteRead(n int) {
	l.bytesIn.Add(uint64(n))
	l.in.now = time.Now()
	l.lastRead.Store(l.k.since(l.in.now))
	l.pinged.Store(0)
}

// reserve returns b, the beginning of a frame, with room for n bytes behind it: in
// the free end of the slab where b ends, or in a new one.
func (in *input) reserve(b []byte, n int) []byte {
	if in.slab == nil {
		in.slab = slabs.Get().(*slab)
	}
	if cap(in.slab.free) < n {
		next := make([]byte, len(b), max(slabSize, len(b)+n))
		copy(next, b)
		in.slab.piece = new(byte)
		return next
	}
	if len(b) == 0 {
		return in.slab.free[:0]
	}
	return b
}

// finish handles the frame that has memory of its own, if it is whole.
func (in *input) finish(l *link) error {
	if len(in.part) < cap(in.part) {
		return nil
	}
	l.in.piece = nil
	_, err := l.frames(in.part)
	in.part, in.own = nil, false
	return err
}

// keep keeps the beginning of a frame: in memory of its own if the frame is long,
// else in the slab, which is free from the given point on.
func (in *input) keep(part, free []byte) {
	if len(part) >= wire.FrameHeaderLen {
		if n := wire.FrameHeaderLen + int(binary.BigEndian.Uint32(part)); n >= ownMin {
			in.part, in.own = append(make([]byte, 0, n), part...), true
			in.slab.free = free
			return
		}
	}
	in.part = append(free, part...)
	in.slab.free = in.part[len(in.part):]
}

// keeps reports whether what a message refers to may be kept when it has been
// handled: a body is, and chunks and names are copied.
func keeps(k wire.Kind) bool {
	switch k {
	case wire.KindCall, wire.KindCast, wire.KindReply, wire.KindError, wire.KindMulti, wire.KindOpen, wire.KindGoAway:
		return true
	}
	return false
}

// frames handles the frames in b and returns the beginning of the one that is
// not complete.
func (l *link) frames(b []byte) ([]byte, error) {
	defer l.letGo()
	m := &l.in.begin().msg
	for {
		body, rest, ok, err := wire.ParseFrame(b, wire.FrameMax)
		if err != nil {
			return nil, protocolError("%w", err)
		}
		if !ok {
			return b, nil
		}
		if err := wire.Parse(body, m); err != nil {
			return nil, protocolError("%w", err)
		}
		l.in.kept = l.in.kept || keeps(m.Kind)
		l.in.frame = wire.FrameHeaderLen + len(body)
		switch {
		case l.attached.Load():
			err = l.handle(m, wire.FrameHeaderLen+len(body))
		case l.about.Initiator:
			err = l.onFirst(m)
		default:
			err = l.onRejected(m)
		}
		if err != nil {
			return nil, err
		}
		b = rest
	}
}

// onFirst takes the answer to whether the other node wants the link.
func (l *link) onFirst(m *wire.Msg) error {
	switch m.Kind {
	case wire.KindAck:
		return l.peer.agree(l)
	case wire.KindGoAway:
		return &StatusError{Code: string(m.Code), Text: string(m.Text)}
	}
	return protocolError("unexpected %v before the connection was confirmed", m.Kind)
}

// onRejected takes what comes on a link that this node did not want. Nothing but a
// GOAWAY is expected there.
func (l *link) onRejected(m *wire.Msg) error {
	switch m.Kind {
	case wire.KindGoAway:
		l.onGoAway(m)
	case wire.KindAck, wire.KindPing, wire.KindPong:
	default:
		return protocolError("unexpected %v on a rejected connection", m.Kind)
	}
	return nil
}

// handle does what a message says. n is the length of its frame.
func (l *link) handle(m *wire.Msg, n int) error {
	switch m.Kind {
	case wire.KindCall, wire.KindCast:
		l.use()
		if err := l.in.charge(n); err != nil {
			return err
		}
		return l.onRequest(m, n)
	case wire.KindReply:
		l.use()
		l.calls.complete(m.Corr, outcome{body: m.Body})
	case wire.KindError:
		l.use()
		l.calls.complete(m.Corr, outcome{err: &RemoteError{Code: string(m.Code), Text: string(m.Text), Data: m.Data}})
	case wire.KindMulti:
		l.use()
		if err := l.in.charge(n); err != nil {
			return err
		}
		return l.onMulti(m, n)
	case wire.KindOpen:
		return l.onOpen(m, n)
	case wire.KindCancel, wire.KindMonitor, wire.KindDropped:
		l.use()
		return l.onNamed(m)
	case wire.KindName:
		return l.in.announce(m.Dst.Index, m.Dst.Text)
	case wire.KindData, wire.KindEnd, wire.KindStop, wire.KindCredit:
		return l.onStream(m)
	case wire.KindDown:
		l.letGo() // what is called may take long
		if down := l.monitors.take(m.Corr); down != nil {
			down(&RemoteError{Code: string(m.Code), Text: string(m.Text)})
		}
	case wire.KindDemonitor:
		l.k.registry.unwatch(CallRef{l, m.Corr})
	case wire.KindPing:
		l.controlNow(func(b []byte) []byte { return wire.AppendPong(b, m.Seq, l.in.count()) })
		return l.onAccepted(m.Count)
	case wire.KindPong:
		l.pings.end(m.Seq, nil)
		return l.onAccepted(m.Count)
	case wire.KindAck:
		return l.onAccepted(m.Count)
	case wire.KindGoAway:
		l.onGoAway(m)
	}
	return nil // a kind of a later version
}

// onRequest takes a call or a cast.
func (l *link) onRequest(m *wire.Msg, n int) error {
	name, s, err := l.in.name(m.Dst)
	if err != nil {
		return err
	}
	d := l.in.delivery(m)
	if m.Kind == wire.KindCall {
		l.in.called = true
		if !l.in.holds {
			l.hold()
		}
		l.onCall(d, m)
	}
	return l.in.deliver(name, s, d, n, nil)
}

// onCall notes a call of the peer, and until when it may be under way.
func (l *link) onCall(d *Delivery, m *wire.Msg) {
	d.Call, d.Deadline = CallRef{l, m.Corr}, l.in.now.Add(time.Duration(m.TTL)*time.Millisecond)
	if until := l.k.since(d.Deadline); until > l.calledUntil.Load() {
		l.calledUntil.Store(until)
	}
	l.open.Add(1)
}

// onMulti takes a cast to several servers.
func (l *link) onMulti(m *wire.Msg, n int) error {
	for i := range m.Dsts {
		name, s, err := l.in.name(m.Dsts[i])
		if err != nil {
			return err
		}
		d := l.in.delivery(m)
		if i < len(m.Dsts)-1 { // each service has a body of its own, which it may change at once
			d.Body = bytes.Clone(m.Body)
		}
		if err := l.in.deliver(name, s, d, n, nil); err != nil {
			return err
		}
		n = 0
	}
	return nil
}

// onNamed handles what concerns a server but is no request to it.
func (l *link) onNamed(m *wire.Msg) error {
	name, s, err := l.in.name(m.Dst)
	switch r := l.restriction.Load(); {
	case err != nil:
		return err
	case m.Kind == wire.KindCancel:
		if call := (CallRef{l, m.Corr}); !l.peer.backlog.cancel(name, call) && s != nil {
			s.Cancel(call)
		}
	case m.Kind == wire.KindMonitor && l.about.Role == RoleObserver: // why a server ends may say much
		l.down(m.Corr, code(ErrDenied), ErrDenied.Error())
	case m.Kind == wire.KindMonitor && r != nil && r.refuses(name, false):
		l.down(m.Corr, code(ErrDenied), r.Reason)
	case m.Kind == wire.KindMonitor:
		found, err := l.k.registry.watch(name, CallRef{l, m.Corr})
		if err != nil {
			return err
		}
		if !found {
			l.down(m.Corr, code(ErrNoServer), "no server "+address(name, l.k.config.ID))
		}
	default:
		l.k.report(Event{Kind: Dropped, Node: l.about.ID, Server: name, Count: m.Count, Reason: string(m.Code)})
	}
	return nil
}

// onAccepted notes how many requests the peer took over.
func (l *link) onAccepted(n uint64) error {
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	full := l.out.unacked.isFull()
	if !l.out.unacked.ack(n) {
		return protocolError("%d requests acknowledged, but only %d sent", n, l.out.unacked.sent)
	}
	if l.out.unacked.acked == l.out.unacked.sent && !l.out.writing {
		l.out.owed = false
	}
	if full {
		l.out.capacity.broadcast()
	}
	return nil
}

// onStream handles what concerns an open stream. A stream that is gone on this
// side may still be written by the peer.
func (l *link) onStream(m *wire.Msg) error {
	switch m.Kind {
	case wire.KindData:
		if in := l.ins.get(m.Sid); in != nil {
			return in.data(m.Body)
		}
	case wire.KindEnd:
		if in := l.ins.get(m.Sid); in != nil {
			l.ins.remove(m.Sid)
			var err error
			if len(m.Code) > 0 || len(m.Text) > 0 {
				err = &RemoteError{Code: string(m.Code), Text: string(m.Text)}
			}
			in.end(err)
		}
	case wire.KindStop:
		if o := l.outs.get(m.Sid); o != nil {
			l.outs.remove(m.Sid)
			o.stop(errUnread)
		}
	case wire.KindCredit:
		if m.Sid == 0 {
			return l.onWindow(m.Count)
		}
		if o := l.outs.get(m.Sid); o != nil {
			return o.grant(m.Count)
		}
	}
	return nil
}

// onWindow lets more requests go.
func (l *link) onWindow(n uint64) error {
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	if n > math.MaxInt32 || l.out.window+int64(n) > int64(l.about.Window) {
		return protocolError("credit of %d bytes plus the remaining %d exceeds the window of %d", n, l.out.window, l.about.Window)
	}
	l.out.window += int64(n)
	l.out.capacity.broadcast()
	return nil
}

// onOpen begins a stream, and takes the request or the answer that it belongs to.
func (l *link) onOpen(m *wire.Msg, n int) error {
	l.use()
	if m.Mode.Request() {
		n += ahead(m)
		if err := l.in.charge(n); err != nil {
			return err
		}
		return l.onOpenRequest(m, n)
	}
	if m.Mode == wire.ModeReplyStream {
		if !l.ins.promise(l.k.config.Window) {
			l.calls.complete(m.Corr, outcome{err: fmt.Errorf("reply stream rejected: too much unread stream data is buffered: %w", ErrTooLarge)})
			l.stopStream(m.Sid)
			return nil
		}
		r := newStreamReader(l, m.Sid)
		if err := l.ins.add(m.Sid, r); err != nil {
			return err
		}
		if !l.calls.complete(m.Corr, outcome{body: m.Body, stream: r}) {
			r.Close()
		}
		return nil
	}
	if !m.HasSize || m.Size > uint64(l.k.config.BodyMax) {
		l.calls.complete(m.Corr, outcome{err: fmt.Errorf("reply of %d bytes: %w", m.Size, ErrTooLarge)})
		l.stopStream(m.Sid)
		return nil
	}
	if !l.calls.waits(m.Corr) {
		l.stopStream(m.Sid) // it is late, or answers nothing
		return nil
	}
	corr, a := m.Corr, newAssembly(l, m)
	a.done = func() {
		if body, state := a.result(); state == assembled {
			l.calls.complete(corr, outcome{body: body})
		} else {
			l.calls.complete(corr, outcome{err: a.err})
		}
	}
	return l.ins.add(m.Sid, a)
}

// onOpenRequest takes a request with a stream, or the head of a long one.
func (l *link) onOpenRequest(m *wire.Msg, n int) error {
	name, s, err := l.in.name(m.Dst)
	if err != nil {
		return err
	}
	d := l.in.delivery(m)
	if m.Mode != wire.ModeCast {
		l.onCall(d, m)
	}
	if m.Mode == wire.ModeCallStream {
		if !l.ins.promise(l.k.config.Window) {
			l.stopStream(m.Sid)
			l.in.accept(n)
			l.in.refuse(name, d, ErrOverload)
			return nil
		}
		r := newStreamReader(l, m.Sid)
		if err := l.ins.add(m.Sid, r); err != nil {
			return err
		}
		d.Stream = r
		return l.in.deliver(name, s, d, n, nil)
	}
	if !m.HasSize || m.Size > uint64(l.k.config.BodyMax) {
		l.stopStream(m.Sid)
		l.in.accept(n)
		if d.Call.IsZero() {
			l.dropped(name, 1, code(ErrTooLarge))
			return nil
		}
		l.answerError(d.Call.corr, code(ErrTooLarge), fmt.Sprintf("request of %d bytes exceeds the limit of %d", m.Size, l.k.config.BodyMax), nil)
		return nil
	}
	a, cast := newAssembly(l, m), m.Mode == wire.ModeCast
	a.done = func() {
		l.resume(name)
		if _, state := a.result(); state == assembled && cast {
			l.stopStream(a.sid) // the sender learns that all of it is here
		}
	}
	return l.in.deliver(name, s, d, n, a)
}

// An inbox is what the reader of a link knows: names that the peer announced, and
// what the peer may send.
type inbox struct {
	link    *link
	names   []inName
	handled *handled  // nil while nothing is
	now     time.Time // of the input that is being read
	holds   bool      // answers are kept back for it
	kept    bool      // somebody keeps a part of the input that is being read
	called  bool      // a call was delivered from it
	piece   *byte     // tells apart the slabs that messages lie in; nil: this one has its own memory
	frame   int       // length of the frame that is handled
	sparse  bool      // see [Delivery]

	credit  int64        // bytes of requests that the peer may send, as far as the reader knows
	granted atomic.Int64 // and what it was granted on top since

	accepted atomic.Uint64 // requests taken over from the peer
	told     atomic.Uint64 // of which the peer was told
	freed    atomic.Int64  // bytes of requests done with, and not yet granted again
}

// What is handled is a message, and what a service gets of it.
type handled struct {
	msg wire.Msg
	d   Delivery
}

// handleds are shared by all links, so that an idle link holds none.
var handleds = sync.Pool{New: func() any { return new(handled) }}

// begin returns room for the messages of an input.
func (in *inbox) begin() *handled {
	if in.handled == nil {
		in.handled = handleds.Get().(*handled)
		d, l := &in.handled.d, in.link
		d.From, d.Role, d.Link = l.about.ID, l.about.Role, LinkID{l}
	}
	return in.handled
}

// forget lets go of what the last message referred to.
func (in *inbox) forget() {
	if h := in.handled; h != nil {
		clear(h.msg.Dsts)
		*h = handled{msg: wire.Msg{Dsts: h.msg.Dsts[:0]}}
		handleds.Put(h)
		in.handled = nil
	}
}

// An inName is a name of this node that the peer gave an index.
type inName struct {
	name    string
	binding *binding // cached lookup of name; may be nil
	piece   *byte    // where the last message to it was
	part    int      // bytes of messages to it there
}

func (in *inbox) init(l *link) {
	in.link = l
	in.credit = int64(l.k.config.Window)
}

// ackEvery is how many requests are accepted before the peer is told, and ackIdle how
// many while nothing else comes: the peer remembers them until then.
const (
	ackEvery = 64
	ackIdle  = 8
)

// protocolError says what a peer did against the protocol. It ends the link.
func protocolError(format string, args ...any) error {
	return fmt.Errorf("protocol violation by the peer: %w", fmt.Errorf(format, args...))
}

// name returns the name that n stands for, with what serves it now.
func (in *inbox) name(n wire.Name) (string, Service, error) {
	if n.Text != nil {
		in.sparse = in.piece != nil // nobody counts
		s, _ := in.link.k.Lookup(string(n.Text))
		return string(n.Text), s, nil
	}
	if uint64(n.Index) >= uint64(len(in.names)) {
		return "", nil, protocolError("undefined name index %d", n.Index)
	}
	e := &in.names[n.Index]
	if e.piece != in.piece {
		e.piece, e.part = in.piece, 0
	}
	in.sparse = in.piece != nil && e.part < sparseMax
	e.part += in.frame
	s, ok := e.binding.load()
	if !ok {
		e.binding = in.link.k.registry.services.find(e.name)
		s, _ = e.binding.load()
	}
	return e.name, s, nil
}

// delivery returns what a service gets of the request m whose name was looked up: a cast
// without a stream, until the caller adds to it.
func (in *inbox) delivery(m *wire.Msg) *Delivery {
	d := &in.handled.d
	d.Hdr, d.Body, d.Stream, d.Urgent = m.Hdr, m.Body, nil, m.Lane == wire.LaneUrgent
	d.Call, d.Deadline, d.Sparse = CallRef{}, time.Time{}, in.sparse
	return d
}

// sparseMax is how much of a slab must have gone to a service before what follows may
// keep all of it.
const sparseMax = slabSize / 8

// announce gives a name an index. Indexes are announced in order.
func (in *inbox) announce(index uint32, name []byte) error {
	if uint64(index) != uint64(len(in.names)) || index >= wire.NamesMax {
		return protocolError("invalid name index %d after %d names", index, len(in.names))
	}
	in.names = append(in.names, inName{name: string(name)})
	return nil
}

// charge takes a request of n bytes off the window. A peer that sends beyond it
// is cut off: the window is what bounds the memory of this node.
func (in *inbox) charge(n int) error {
	if in.credit <= 0 {
		if in.credit += in.granted.Swap(0); in.credit <= 0 {
			return protocolError("request exceeds the flow-control window of %d bytes", in.link.k.config.Window)
		}
	}
	in.credit -= int64(n)
	return nil
}

// accept counts a request that was taken over, of n bytes.
func (in *inbox) accept(n int) {
	in.accepted.Add(1)
	in.free(n)
}

// free lets the peer send n more bytes of requests, once it is worth a message.
func (in *inbox) free(n int) {
	l := in.link
	if in.freed.Add(int64(n)) < int64(l.k.config.Window)/4 {
		return
	}
	if grant := in.freed.Swap(0); grant > 0 {
		in.granted.Add(grant) // first: the peer may use it at once
		l.control(func(b []byte) []byte { return wire.AppendCredit(b, 0, uint64(grant)) })
	}
}

// tell lets the peer know how many requests were accepted, if it is worth a
// message.
func (in *inbox) tell() {
	if in.accepted.Load()-in.told.Load() >= ackEvery {
		in.link.control(func(b []byte) []byte { return wire.AppendAck(b, in.count()) })
	}
}

// count returns how many requests were accepted, to tell the peer.
func (in *inbox) count() uint64 {
	accepted := in.accepted.Load()
	in.told.Store(accepted)
	return accepted
}

// deliver hands a request to a service, or keeps it until it is complete and the
// service has room. It is called by the reader alone.
func (in *inbox) deliver(name string, s Service, d *Delivery, bytes int, body *assembly) error {
	if r := in.link.restriction.Load(); r != nil && r.refuses(name, d.Call.IsZero()) {
		in.reject(name, d, ErrDenied, r.Reason)
		in.stop(body)
		in.accept(bytes)
		return nil
	}
	backlog := &in.link.peer.backlog
	key := backlogKey{name, d.Urgent}
	if !backlog.holds(key) {
		if s == nil {
			in.refuse(name, d, ErrNoServer)
			in.stop(body)
			in.accept(bytes)
			return nil
		}
		if body == nil && s.Deliver(d) {
			in.accept(bytes)
			return nil
		}
	}
	if backlog.isFull() {
		in.refuse(name, d, ErrOverload)
		in.stop(body)
		in.accept(bytes)
		return nil
	}
	if body != nil {
		if err := in.link.ins.add(body.sid, body); err != nil {
			return err
		}
	}
	in.accepted.Add(1)
	backlog.add(key, &backlogEntry{d: *d, bytes: bytes, body: body})
	return nil
}

// stop tells the peer that the body of a request that was refused is not wanted.
func (in *inbox) stop(body *assembly) {
	if body != nil {
		in.link.stopStream(body.sid)
	}
}

// refuse answers a request that goes to no service: why is ErrNoServer or ErrOverload.
func (in *inbox) refuse(name string, d *Delivery, why error) {
	text := ""
	switch {
	case d.Call.IsZero(): // a cast is reported by its code alone
	case why == ErrOverload:
		text = "receive backlog is full for " + address(name, in.link.k.config.ID)
	default:
		text = "no server " + address(name, in.link.k.config.ID)
	}
	in.reject(name, d, why, text)
}

// reject answers a request with the code of why, and a call with text too.
func (in *inbox) reject(name string, d *Delivery, why error, text string) {
	if d.Stream != nil {
		d.Stream.Close()
	}
	if d.Call.IsZero() {
		in.link.dropped(name, 1, code(why))
		return
	}
	in.link.answerError(d.Call.corr, code(why), text, nil)
}
