package keys

import (
	"bytes"
	"io"
	"reflect"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// Scan returns a stream of the states in the table, which protocol.ReadScan reads. The table must
// have the ring with the given fingerprint, and be settled in it, which shows that no other host
// holds one of its keys. Otherwise the error is ErrMoving. The stream ends early if the ring changes.
func (t *Table) Scan(fingerprint []byte) (io.Reader, error) {
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.epoch.Ring.Fingerprint()
	if !bytes.Equal(own[:], fingerprint) || !t.barrier.settled() || t.config.Instance.Stored() {
		return nil, protocol.ErrMoving
	}
	return &scanReader{table: t, ring: t.epoch.Ring, entries: reflect.ValueOf(t.entries).MapRange()}, nil
}

// A scanReader produces the stream of a scan, one batch at a time.
type scanReader struct {
	table *Table
	ring  *hashring.Snapshot

	// entries iterates over Table.entries, which may change between batches. Unlike iter.Pull, it
	// needs no cleanup if the reader is abandoned. It is nil at the end.
	entries *reflect.MapIter

	buf   []byte
	ended bool
}

func (s *scanReader) Read(p []byte) (int, error) {
	if len(s.buf) == 0 && !s.ended {
		s.fill()
	}
	if len(s.buf) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.buf)
	s.buf = s.buf[n:]
	return n, nil
}

// fill encodes the next batch, or the end of the stream.
func (s *scanReader) fill() {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.epoch.Ring != s.ring || t.life.Err() != nil {
		// End without the final byte, so that the caller sees that the scan is incomplete.
		s.ended = true
		return
	}

	b := protocol.Batch{From: t.config.Instance.Name, To: t.config.Instance.Name}
	now := t.now()
	for size := 0; size < protocol.BatchBytes && s.entries != nil; {
		if !s.entries.Next() {
			s.entries = nil
			break
		}
		e := s.entries.Value().Interface().(*entry)
		if !t.ownsLocked(e.key) || t.expireLocked(e, now) { // expireLocked drops a state that has outlived Kind.Expire
			continue
		}
		if state := (protocol.State{Key: e.key, Data: t.committedStateLocked(e)}); state.Data != "" {
			b.States = append(b.States, state)
			size += state.Size()
		}
	}

	if len(b.States) == 0 { // the iterator is exhausted, so the scan is complete
		s.ended = true
		s.buf = []byte{protocol.ScanEnd}
		return
	}
	s.buf = protocol.AppendScanBatch(nil, b)
}
