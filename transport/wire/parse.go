package wire

import "math"

// Parse decodes the body of a frame into m, overwriting all of its fields. The
// slices in m then alias body. Parse takes time linear in len(body). It does not
// allocate on success, unless a MULTI needs more capacity than m.Dsts has.
//
// A kind reserved for later versions is not an error: Parse checks that the
// message is well-formed and sets only m.Kind. See [Kind.Known].
//
// Every error is a [*MessageError], and leaves m cleared.
func Parse(body []byte, m *Msg) error {
	m.reset()
	if len(body) > FrameMax {
		return &MessageError{Err: ErrFrameTooLarge}
	}
	r := reader(body)
	elements, p := m.readKind(r)
	least, p := m.read(r, p)
	left := elements - 1 - least
	if left > 0 && m.Kind.hasLane() {
		p = m.readLane(r, p)
		left--
	}
	if left > 0 {
		p = r.skipAll(p, left, 1)
	}
	if left < 0 || p != len(body) {
		return m.refuse(malformed(p))
	}
	return nil
}

// refuse clears m, and returns the error that the negative position p encodes.
func (m *Msg) refuse(p int) error {
	at, err := decodeFailure(p)
	e := &MessageError{Kind: m.Kind, Offset: at, Err: err}
	m.reset()
	return e
}

// reset zeroes m. It keeps the backing array of Dsts, cleared so that it retains no input.
func (m *Msg) reset() {
	dsts := m.Dsts
	clear(dsts)
	*m = Msg{}
	m.Dsts = dsts[:0]
}

// readKind reads the array head and the kind. Its fast path handles the common case, in which each
// takes one byte.
func (m *Msg) readKind(r reader) (elements, next int) {
	if len(r) >= 2 && r[0]-majorArray < 24 && Kind(r[1]) >= KindCall && Kind(r[1]) <= KindDropped {
		m.Kind = Kind(r[1])
		return int(r[0] - majorArray), 2
	}
	return m.readAnyKind(r)
}

func (m *Msg) readAnyKind(r reader) (elements, next int) {
	elements, p := r.array(0, FrameMax)
	kind, next := r.uint(p, math.MaxUint64)
	k := Kind(kind)
	if next >= 0 && (kind > math.MaxUint8 || !k.Known() && k < kindFree) {
		return 0, invalidKind(p)
	}
	m.Kind = k
	return elements, next
}

// hasLane reports whether a message of kind k may have a lane after its required elements.
func (k Kind) hasLane() bool {
	return k == KindCall || k == KindCast || k == KindOpen || k == KindMulti
}

// read reads the required elements that follow the kind, starting at the position p. It returns how many elements the
// kind requires, and the position after them. A failed read returns a negative position, which later reads pass on, so
// the caller checks for errors only once.
func (m *Msg) read(r reader, p int) (least, next int) {
	switch m.Kind {
	case KindCall:
		m.Corr, p = r.uint(p, math.MaxUint64)
		m.Dst, p = r.name(p)
		m.TTL, p = r.uint32(p, math.MaxUint32)
		m.Hdr, p = r.bytesOrNull(p, HdrMax)
		m.Body, p = r.bytes(p, BodyMax)
		return 5, p
	case KindReply:
		m.Corr, p = r.uint(p, math.MaxUint64)
		m.Body, p = r.bytes(p, BodyMax)
		return 2, p
	case KindCast:
		m.Dst, p = r.name(p)
		m.Hdr, p = r.bytesOrNull(p, HdrMax)
		m.Body, p = r.bytes(p, BodyMax)
		return 3, p
	case KindMulti:
		p = m.readDsts(r, p)
		m.Hdr, p = r.bytesOrNull(p, HdrMax)
		m.Body, p = r.bytes(p, BodyMax)
		return 3, p
	case KindOpen:
		return 8, m.readOpen(r, p)
	case KindData:
		m.Sid, p = r.uint(p, math.MaxUint64)
		m.Body, p = r.bytes(p, ChunkMax)
		return 2, p
	case KindCredit:
		m.Sid, p = r.uint(p, math.MaxUint64)
		m.Count, p = r.uint(p, math.MaxUint64)
		return 2, p
	case KindStop:
		m.Sid, p = r.uint(p, math.MaxUint64)
		return 1, p
	case KindAck, KindRelease:
		m.Count, p = r.uint(p, math.MaxUint64)
		return 1, p
	}
	return m.readControl(r, p)
}

// readControl is like read, for the less frequent kinds. The code and the text of readFault count as two elements. An
// unknown kind has no required elements.
func (m *Msg) readControl(r reader, p int) (least, next int) {
	switch m.Kind {
	case KindError:
		m.Corr, p = r.uint(p, math.MaxUint64)
		p = m.readFault(r, p)
		m.Data, p = r.bytesOrNull(p, BodyMax)
		return 4, p
	case KindCancel, KindMonitor:
		m.Corr, p = r.uint(p, math.MaxUint64)
		m.Dst, p = r.name(p)
		return 2, p
	case KindEnd:
		m.Sid, p = r.uint(p, math.MaxUint64)
		if r.null(p) { // the stream is complete, so the END has neither a code nor a text
			return 3, r.mustNull(p + 1)
		}
		m.Code, p = r.nonEmptyText(p, CodeMax)
		m.Text, p = r.text(p, TextMax)
		return 3, p
	case KindDown:
		m.Corr, p = r.uint(p, math.MaxUint64)
		return 3, m.readFault(r, p)
	case KindDemonitor:
		m.Corr, p = r.uint(p, math.MaxUint64)
		return 1, p
	case KindPing, KindPong:
		m.Seq, p = r.uint(p, math.MaxUint64)
		m.Count, p = r.uint(p, math.MaxUint64)
		return 2, p
	case KindGoAway:
		p = m.readFault(r, p)
		m.Data, p = r.bytesOrNull(p, BodyMax)
		return 3, p
	case KindName:
		m.Dst.Index, p = r.uint32(p, NamesMax-1)
		m.Dst.Text, p = r.nonEmptyText(p, NameMax)
		return 2, p
	case KindDropped:
		m.Dst, p = r.name(p)
		m.Count, p = r.uint(p, math.MaxUint64)
		return 4, m.readFault(r, p)
	}
	return 0, p
}

func (m *Msg) readLane(r reader, p int) (next int) {
	lane, next := r.uint32(p, uint32(LaneUrgent))
	m.Lane = Lane(lane)
	return next
}

// readFault reads an error code and text.
func (m *Msg) readFault(r reader, p int) (next int) {
	m.Code, p = r.text(p, CodeMax)
	m.Text, p = r.text(p, TextMax)
	return p
}

// readOpen reads the elements of an OPEN. The name and the body must be null if its mode does not use them.
func (m *Msg) readOpen(r reader, p int) (next int) {
	m.Sid, p = r.uint(p, math.MaxUint64)
	mode, p := r.uint32(p, uint32(ModeReplyStream))
	m.Mode = Mode(mode)
	m.Corr, p = r.uint(p, math.MaxUint64)
	if m.Mode.Request() {
		m.Dst, p = r.name(p)
	} else {
		p = r.mustNull(p)
	}
	m.TTL, p = r.uint32(p, math.MaxUint32)
	m.Hdr, p = r.bytesOrNull(p, HdrMax)
	if r.null(p) {
		p++
	} else {
		m.HasSize = true
		m.Size, p = r.uint(p, math.MaxUint64)
	}
	if m.Mode.Streams() {
		m.Body, p = r.bytes(p, BodyMax)
	} else {
		p = r.mustNull(p)
	}
	return p
}

// readDsts reads the servers of a MULTI, which must list at least one.
func (m *Msg) readDsts(r reader, p int) (next int) {
	n, next := r.array(p, DstsMax)
	if next >= 0 && n == 0 {
		return malformed(p)
	}
	for ; n > 0 && next >= 0; n-- {
		var dst Name
		dst, next = r.name(next)
		m.Dsts = append(m.Dsts, dst)
	}
	return next
}
