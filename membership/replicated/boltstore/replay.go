package boltstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"slices"
)

// This file applies the logs after a start. A log holds numbered frames, one for each Write. The file's sequence is the
// number of the last frame that it includes. To fold is to copy the entries of the logs into the file.

// A storage tells the store of lost writes by an entry with lostKey, whose value is the reason.
const (
	lostKey    = "lost"
	lostReason = "its logs " + fileName + ".log0 and .log1 were removed or emptied, and the node had not stopped cleanly"
)

// replay applies the frames that an earlier run has left. If they cannot be folded, as on a full disk, the newer
// table serves them.
func (s *Storage) replay(ctx context.Context) error {
	s.tables.Store(new(tables))

	// This run numbers its frames from a random start, so that they cannot be mistaken for those of another run. Bit 62
	// keeps the number far from 0, and bit 63 stays free for hasLogs.
	var random [8]byte
	rand.Read(random[:])
	s.last = 1<<62 | binary.BigEndian.Uint64(random[:])>>2 // see maxFrames

	// Read the file's sequence, because only the frames after it are needed.
	var sequence uint64
	err := s.db.read(func(tx *transaction) error {
		sequence = tx.tree.sequence
		return nil
	})
	if err != nil {
		return err
	}
	frames, incomplete, err := s.log.read(sequence)

	// The bit hasLogs of the sequence records that the file had logs. If one of them is gone, acknowledged writes are
	// lost. Continue even if both are gone, so that the fold below stores the loss and clears the bit.
	lost := incomplete && sequence&hasLogs != 0
	s.log.exists = s.log.exists || lost
	if err != nil || !s.log.exists {
		return err
	}

	// keepSequence is 0, which is the sequence only of a file that has had no write. The file is therefore new, and the
	// logs belong to an old one that an operator has moved aside. They may be the only copy of its last writes. Marking
	// them as damaged makes remove rename them, and not delete them.
	if sequence == keepSequence {
		s.log.damaged = true
		s.log.release()
		s.log.remove()
		return nil
	}

	// Put the frames into a table, and fold that into the file.
	if frames, err = s.usable(frames, sequence); err != nil {
		return err
	}
	t := newTable()
	for _, f := range frames {
		t.add(f.entries)
	}
	if lost {
		// The entry reaches the file no later than the commit that clears hasLogs, so a crash cannot hide the loss.
		s.db.log.Warn("the store has lost its last writes", "error", lostReason)
		t.add(encodeFrame(0, 0, map[string][]byte{lostKey: []byte(lostReason)}, 0)[frameHeader:])
	}
	s.tables.Store(&tables{newer: t})
	s.foldAll(ctx)

	// The first batch of each run goes straight into the file, whose sequence then belongs to this run.
	s.logging = false
	return ctx.Err()
}

// usable sorts the frames that follow the file's sequence, and returns those that can be applied.
//
// Each frame is synced before the next, so a gap in their numbers is damage. The frames after a gap can still be
// applied. The last of them has the store's digests, by which the store finds that records are missing, and repairs
// them.
//
// But nothing would show that a lost frame had changed the store's state. So each frame carries the checksum of the
// state, and after a gap the result ends with the last frame whose checksum is right. The other nodes then see from
// their marks that this one has lost commits. They also notice a damaged last frame, which looks like a torn one here.
func (s *Storage) usable(frames []frame, sequence uint64) ([]frame, error) {
	slices.SortFunc(frames, func(a, b frame) int { return cmp.Compare(a.number, b.number) })
	var stateSum uint32
	if _, err := s.db.get([]byte(stateKey), func(state []byte) { stateSum = checksum(state) }); err != nil {
		return nil, err
	}

	// Follow the state's checksum through the frames, and compare it with the one that each frame expects.
	var count int
	for i, f := range frames {
		for key, value := range parseEntries(f.entries) {
			if string(key) == stateKey {
				stateSum = checksum(value)
			}
		}

		// Each frame should have the next number. Before the first gap, every frame is usable. After it, the result
		// extends to a frame only if that frame's checksum is right.
		s.log.damaged = s.log.damaged || f.number != sequence+uint64(i)+1
		if !s.log.damaged || f.stateSum == stateSum {
			count = i + 1
		}
	}

	if s.log.damaged {
		written := frames[len(frames)-1].number - sequence
		s.db.log.Warn("the store's log is damaged: skipping some of its writes", "writes", written, "used", count)
	}
	return frames[:count], nil
}

// foldAll folds the logs and removes them, unless that fails or ctx ends. They then stay, and lose nothing.
func (s *Storage) foldAll(ctx context.Context) {
	if err := s.endLogs(newProgress(ctx, s.db.log, "folding the store's log into its file")); err != nil {
		s.db.log.Warn("the store's log stays beside its file", "error", err)
	}
}
