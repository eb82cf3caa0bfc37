package main

import (
	"context"
	"encoding/gob"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// repairInterval is the time between two rounds of anti-entropy.
const repairInterval = time.Minute

// An export asks a node for its keys in some ranges.
type export struct {
	Ring   string // the name of the sender's ring
	Ranges []hashring.Range
	Quorum bool // the reply counts toward a quorum, so a node that has lost its data must refuse
}

// handleExport streams the requested records. It needs no fill, or new nodes would wait for each other.
func (s *store) handleExport(_ context.Context, _ genserver.From, q export, _ io.Reader) (bool, io.Reader, error) {
	var keys map[string]versions
	err := s.fenced(q.Ring, func() error {
		if q.Quorum && s.progress.Filled == nil {
			return errBehind
		}
		keys = maps.Clone(s.keys)
		return nil
	})
	if err != nil {
		return false, nil, err
	}

	r, w := io.Pipe()
	go func() { w.CloseWithError(writeRecords(w, s.node.Ring(), keys, q.Ranges)) }()
	return true, r, nil
}

// writeRecords encodes the keys that are in ranges. A store that is ordered by position would scan only those.
func writeRecords(w io.Writer, ring *hashring.Snapshot, keys map[string]versions, ranges []hashring.Range) error {
	encoder := gob.NewEncoder(w)
	for key, state := range keys {
		position := ring.Hash(key) >> (64 - hashring.PositionBits)
		if !slices.ContainsFunc(ranges, func(r hashring.Range) bool { return r.Contains(position) }) {
			continue
		}
		if err := encoder.Encode(record{key, state}); err != nil {
			return err
		}
	}
	return nil
}

// pull merges the export of another node into the store.
func (s *store) pull(ctx context.Context, source string, q export) error {
	opening, cancel := context.WithTimeout(ctx, callTimeout) // the stream itself has no time limit
	defer cancel()
	_, body, err := genserver.OpenStream[bool](opening, s.node.Kernel(), genserver.Message{Ref: "kv@" + source, Event: "export", Value: q})
	if err != nil {
		return err
	}
	defer body.Close()

	for decoder := gob.NewDecoder(body); ctx.Err() == nil; {
		var r record
		if err := decoder.Decode(&r); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := s.fenced(q.Ring, func() error { return s.mergeLocked(r.Key, r.State) }); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// repair runs anti-entropy, because read repair reaches only the keys that clients read.
func (s *store) repair(ctx context.Context) {
	for sleep(ctx, repairInterval) {
		ring := s.node.Ring()
		held, _ := heldRanges(s.node.ID(), ring) // cannot fail for the ring of a cluster
		for _, id := range awaited(held, map[string]bool{s.node.ID(): true}) {
			_ = s.pull(ctx, id, export{Ring: nameOf(ring), Ranges: rangesOf(held, id)}) // the next round tries again
		}
	}
}

// sleep waits for d, and reports whether ctx has lasted that long.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
