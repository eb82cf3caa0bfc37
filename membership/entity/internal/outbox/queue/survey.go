package queue

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// The host normally reads its due rows in the order of their positions, which derive from the hashes of their keys. An
// arc is a range of positions. The cursor is the position at which the next page begins, and a lap is one pass of the
// cursor over all arcs of the host. The floor is the earliest Due that a read asks for, which spares the store the
// index entries of rows that were consumed long ago.

const (
	// A survey begins after this many pages of one lap have ended in backlogs, and this much time, without
	// a full host.
	surveyPages    = 4
	surveyInterval = 200 * time.Millisecond

	// surveyDepth is the number of rows that it reads of each arc. The second shows a backlog.
	surveyDepth = 2
)

// A survey offers the first rows of every key during a long lap. Each deep backlog costs the cursor a page,
// so many of them can keep it from a key for seconds, although the host has room.
//
// It divides the host's share into as many arcs as fit into a statement, and passes a key of each with every
// read. Positions are hashes, so the arcs have similar numbers of keys: 1,000 backlogs take about eight reads.
type survey struct {
	pages int         // that have ended in backlogs since the last pause
	since time.Time   // of the first of those
	from  time.Time   // the floor of the survey's reads
	rest  []store.Arc // the arcs that the survey has yet to read
}

// notePage counts a full page of the cursor if it has ended in a backlog.
func (s *survey) notePage(rows []store.Row) {
	if n := len(rows); n < 2 || rows[n-1].Pos != rows[n-2].Pos {
		return
	}
	if s.pages == 0 {
		s.since = time.Now()
	}
	s.pages++
}

// pause lets the cursor read again. An unfinished survey later continues where it has stopped. If it
// started again each time the host became full, it might never reach the last keys.
func (s *survey) pause() { s.pages = 0 }

func (s *survey) due() bool {
	return s.pages >= surveyPages && time.Since(s.since) >= surveyInterval
}

// readSurvey makes the next read of the survey, and offers its rows to the host. It leaves the cursor where it is.
func (r *round) readSurvey(ctx context.Context, d Demand) error {
	s := &r.survey

	// Begin a new survey, unless one has arcs left to read. All of its reads use the same floor.
	if len(s.rest) == 0 {
		s.rest = r.arcs
		s.from = r.ready.From()
	}

	// Leave out the keys that cannot take another message. Then cut the arcs into as many parts as one statement takes.
	const firstPosition = 0
	s.rest = divideArcs(remainingArcs(s.rest, firstPosition, fullPositions(d.Backlogged)), store.MaxArcs)
	if len(s.rest) == 0 { // the survey is complete, so the cursor reads again
		s.pause()
		return nil
	}

	arcs := s.rest[:min(len(s.rest), store.MaxArcs)]
	q := store.ReadyQuery{Kind: r.kind, Arcs: arcs, From: s.from, PerArc: surveyDepth, Limit: surveyDepth * len(arcs)}
	began := time.Now()
	rows, now, err := r.table.Ready(ctx, q)
	if err != nil {
		return err
	}
	r.ready.Observe(s.from, time.Since(began)) // if a read without a floor is slow, the next such read comes later

	// The second result of offer lists the rows that still have a position although they are no longer due. The survey
	// ignores them, because the cursor's own read finds them too, and removes their positions.
	offered, _ := r.offer(decode(rows), now, d)

	// If the host has become full, the survey pauses. It later continues at the first row that the host has refused.
	if offered < len(rows) {
		r.noteFull()
		s.rest = remainingArcs(s.rest, rows[offered].Pos, nil)
		return nil
	}

	// An arc that has returned surveyDepth rows may hold further keys, so the next read continues behind its last row.
	s.rest = append(unreadArcs(arcs, rows, surveyDepth), s.rest[len(arcs):]...)
	if len(s.rest) == 0 {
		s.pause()
	}
	return nil
}

// divideArcs cuts each arc into the same number of parts, as far as their total stays within a limit.
func divideArcs(arcs []store.Arc, limit int) (parts []store.Arc) {
	for _, arc := range arcs {
		width := (arc.Last-arc.First)/int64(max(limit/len(arcs), 1)) + 1
		for first := arc.First; first <= arc.Last; first += width {
			parts = append(parts, store.Arc{First: first, Last: min(first+width-1, arc.Last)})
		}
	}
	return parts
}

// unreadArcs returns the positions that may hold further keys, after a read of up to perArc rows of each arc.
func unreadArcs(arcs []store.Arc, rows []store.Row, perArc int) (rest []store.Arc) {
	for _, arc := range arcs {
		n := arc.Leading(rows)
		if n >= perArc && rows[n-1].Pos < arc.Last {
			rest = append(rest, store.Arc{First: rows[n-1].Pos + 1, Last: arc.Last})
		}
		rows = rows[n:]
	}
	return rest
}
