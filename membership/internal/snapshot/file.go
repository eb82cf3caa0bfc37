package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A file is a header and the state. The header keeps its shape in all versions;
// numbers are big-endian:
//
//	 0  magic
//	 8  version
//	12  sequence: 1 for the first state of a directory, then one more each time
//	20  length of the state
//	28  CRC32C of the state
//	32  CRC32C of the 32 bytes before
const (
	magic     = "cluckmem"
	headerLen = 36
)

// trailingMax limits how many bytes after the state are read and counted.
const trailingMax = 4096

// Version is the latest version that this package reads. The version of a file covers the
// encoding of its state, so the caller chooses it, from 1 to Version.
const Version = 2

// A DamageError reports the position and kind of a file's corruption.
type DamageError struct {
	Offset int64  // of the first byte that is wrong, missing, or under a checksum that differs
	What   string // the kind of corruption
}

func (e *DamageError) Error() string { return fmt.Sprintf("damaged at byte %d: %s", e.Offset, e.What) }

// A VersionError reports a file with an unsupported format version.
type VersionError struct{ Version uint32 }

func (e *VersionError) Error() string {
	return fmt.Sprintf("unsupported format version %d; this program reads versions 1 to %d", e.Version, Version)
}

// AppendFile appends the header and the state to dst.
func AppendFile(dst []byte, version uint32, seq uint64, state []byte) []byte {
	at := len(dst)
	dst = append(dst, magic...)
	dst = binary.BigEndian.AppendUint32(dst, version)
	dst = binary.BigEndian.AppendUint64(dst, seq)
	dst = binary.BigEndian.AppendUint64(dst, uint64(len(state)))
	dst = binary.BigEndian.AppendUint32(dst, sum(state))
	dst = binary.BigEndian.AppendUint32(dst, sum(dst[at:]))
	return append(dst, state...)
}

// ParseFile returns a file's sequence number and state. The state aliases file. The error is a
// [DamageError] or a [VersionError]; seq is then valid if the header is intact, and 0
// otherwise.
func ParseFile(file []byte) (seq uint64, state []byte, err error) {
	// Check the header, whose offsets the table above gives. A file that is a prefix of the magic counts as truncated.
	if matched := common(file, magic); matched < len(magic) && matched < len(file) {
		return 0, nil, &DamageError{int64(matched), "not a node state file"}
	}
	if len(file) < headerLen {
		return 0, nil, &DamageError{int64(len(file)), "truncated header"}
	}
	if binary.BigEndian.Uint32(file[32:]) != sum(file[:32]) {
		return 0, nil, &DamageError{int64(len(magic)), "header checksum mismatch"}
	}
	seq = binary.BigEndian.Uint64(file[12:])
	if v := binary.BigEndian.Uint32(file[8:]); v == 0 || v > Version {
		return seq, nil, &VersionError{v}
	}

	// Check the state against the length and the checksum in the header.
	state = file[headerLen:]
	switch want := binary.BigEndian.Uint64(file[20:]); {
	case uint64(len(state)) < want:
		return seq, nil, &DamageError{int64(len(file)), fmt.Sprintf("truncated by %d bytes", want-uint64(len(state)))}
	case uint64(len(state))-want >= trailingMax: // the file may be longer than the part that was read
		return seq, nil, &DamageError{headerLen + int64(want), fmt.Sprintf("at least %d trailing bytes", trailingMax)}
	case uint64(len(state)) > want:
		return seq, nil, &DamageError{headerLen + int64(want), fmt.Sprintf("%d trailing bytes", uint64(len(state))-want)}
	case sum(state) != binary.BigEndian.Uint32(file[28:]):
		return seq, nil, &DamageError{headerLen, "state checksum mismatch"}
	}
	return seq, state, nil
}

// declaredLen returns the length of the state that follows header, or 0 if
// ParseFile would reject the header itself.
func declaredLen(header []byte) int64 {
	_, _, err := ParseFile(header)
	if damage, ok := errors.AsType[*DamageError](err); !ok || damage.Offset < headerLen {
		return 0
	}
	return int64(min(binary.BigEndian.Uint64(header[20:]), 1<<62))
}

// common returns the length of the common prefix of file and text.
func common(file []byte, text string) int {
	n := min(len(file), len(text))
	for n > 0 && !bytes.HasPrefix(file, []byte(text[:n])) {
		n--
	}
	return n
}

func sum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }
