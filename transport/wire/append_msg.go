package wire

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// codeNone is sent for an aborted stream that has no error code, because null would mark the stream as
// complete.
const codeNone = "unknown"

// Append appends m to dst as a frame, encoding only the fields that m.Kind uses.
// If the kind is unknown (see [Kind.Known]), the message holds only the kind.
//
// An END with a nil Code and an empty Text marks its stream as complete. Any
// other END aborts the stream, with the code "unknown" if Code is empty.
//
// Code and Text are sanitized as by [Cut] and [Shorten], to at most [CodeMax] and [TextMax]
// bytes. The caller must keep every other field within its limit.
func Append(dst []byte, m *Msg) []byte {
	switch m.Kind {
	case KindCall:
		return AppendCall(dst, m.Corr, m.Dst, m.TTL, m.Lane, m.Hdr, m.Body)
	case KindReply:
		return AppendReply(dst, m.Corr, m.Body)
	case KindCast:
		return AppendCast(dst, m.Dst, m.Lane, m.Hdr, m.Body)
	case KindCancel, KindMonitor:
		return appendCorrName(dst, m.Kind, m.Corr, m.Dst)
	case KindOpen:
		return appendOpen(dst, m)
	case KindData:
		return AppendData(dst, m.Sid, m.Body)
	case KindCredit:
		return AppendCredit(dst, m.Sid, m.Count)
	case KindDemonitor:
		return AppendDemonitor(dst, m.Corr)
	case KindPing, KindPong:
		return appendTwo(dst, m.Kind, m.Seq, m.Count)
	case KindMulti:
		return AppendMulti(dst, m.Dsts, m.Lane, m.Hdr, m.Body)
	case KindStop:
		return AppendStop(dst, m.Sid)
	case KindBlocked:
		return AppendBlocked(dst)
	case KindRelease:
		return AppendRelease(dst, m.Count)
	case KindAck:
		return AppendAck(dst, m.Count)
	}
	return appendTexts(dst, m)
}

// appendTexts appends a message of a kind that has text fields, or of an unknown kind.
func appendTexts(dst []byte, m *Msg) []byte {
	switch m.Kind {
	case KindError:
		return appendError(dst, m.Corr, m.Code, m.Text, m.Data)
	case KindEnd:
		return appendEnd(dst, m.Sid, m.Code == nil && len(m.Text) == 0, m.Code, m.Text)
	case KindDown:
		return appendDown(dst, m.Corr, m.Code, m.Text)
	case KindGoAway:
		return appendGoAway(dst, m.Code, m.Text, m.Data)
	case KindDropped:
		return appendDropped(dst, m.Dst, m.Count, m.Code, m.Text)
	case KindName:
		return appendBind(dst, m.Dst.Index, m.Dst.Text)
	}
	at := len(dst)
	dst, _ = BeginFrame(dst)
	return EndFrame(appendUint(append(dst, majorArray|1), uint64(m.Kind)), at)
}

// appendOpen appends an OPEN. It always has nine elements before the lane, with null for an absent name, header, size
// or body.
func appendOpen(dst []byte, m *Msg) []byte {
	at := len(dst)
	dst = begin(dst, withLane(9, m.Lane), KindOpen)
	dst = appendUint(dst, m.Sid)
	dst = append(dst, byte(m.Mode))
	dst = appendUint(dst, m.Corr)
	if m.Mode.Request() {
		dst = appendName(dst, m.Dst)
	} else {
		dst = append(dst, null)
	}
	dst = appendUint(dst, uint64(m.TTL))
	dst = appendBytesOrNull(dst, m.Hdr)
	if m.HasSize {
		dst = appendUint(dst, m.Size)
	} else {
		dst = append(dst, null)
	}
	if m.Mode.Streams() {
		dst = appendBytes(dst, m.Body)
	} else {
		dst = append(dst, null)
	}
	return EndFrame(appendLane(dst, m.Lane), at)
}

// appendFault appends an error code and text, each within its limit.
func appendFault(dst, code, text []byte) []byte {
	dst = appendText(dst, code, CodeMax)
	if len(text) > TextMax || !utf8.Valid(text) {
		text = []byte(Shorten(string(text), TextMax))
	}
	return appendText(dst, text, TextMax)
}

// Cut returns an error code as the peer would receive it. It replaces
// invalid UTF-8 with U+FFFD, and truncates the result at a character boundary to
// at most limit bytes, such as [CodeMax]. The Append functions do this
// themselves, so their arguments need not be cut first.
func Cut(s string, limit int) string {
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\uFFFD")
	}
	if len(s) > limit {
		for !utf8.RuneStart(s[limit]) {
			limit--
		}
		s = s[:limit]
	}
	return s
}

// omission marks the place where [Shorten] has removed text.
const omission = " [...] "

// DataOmitted is the note at the end of an error's text if the error's data exceeds [BodyMax], and is not sent.
const DataOmitted = " (error data too large to send)"

// Shorten returns an error text as the peer would receive it. It replaces invalid UTF-8 with U+FFFD.
// If the result exceeds limit bytes, such as [TextMax], Shorten replaces its middle with " [...] ".
// It keeps the end, because that is where a wrapped error states its cause.
func Shorten(s string, limit int) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	kept := limit - len(omission)
	if len(s) <= limit || kept < 0 {
		return Cut(s, limit)
	}

	head := Cut(s, kept/2)
	tail := len(s) - (kept - len(head))
	for tail < len(s) && !utf8.RuneStart(s[tail]) {
		tail++
	}
	return head + omission + s[tail:]
}

// appendText appends s as a CBOR text string, sanitized as by [Cut].
func appendText(dst, s []byte, limit int) []byte {
	if !utf8.Valid(s) {
		s = bytes.ToValidUTF8(s, []byte("\uFFFD"))
	}
	if len(s) > limit {
		for !utf8.RuneStart(s[limit]) {
			limit--
		}
		s = s[:limit]
	}
	return append(appendHead(dst, majorText, uint64(len(s))), s...)
}
