package queue

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A sortedTable serves the reads of a survey from rows in the order of their positions.
type sortedTable struct {
	store.QueueTable
	rows  []store.Row
	reads int
}

func (t *sortedTable) Ready(_ context.Context, q store.ReadyQuery) ([]store.Row, time.Time, error) {
	t.reads++
	return q.Select(t.rows), time.Now(), nil
}

func TestSurveyOffersEveryKeyInFewReads(t *testing.T) {
	positions := []int64{0, 1, store.MaxPosition - 1, store.MaxPosition}
	for i := range 1000 {
		positions = append(positions, store.Position(strconv.Itoa(i), false))
	}
	slices.Sort(positions)
	var table sortedTable
	for i, pos := range positions {
		table.rows = append(table.rows, slices.Repeat([]store.Row{{Pos: pos}}, 1+i%20)...)
	}
	offered := make(map[int64]bool)
	d := Demand{Offer: func(row store.Row) Verdict {
		offered[row.Pos] = true
		return Taken
	}}
	r := newRound("kind", &table, []store.Arc{{Last: store.MaxPosition}})
	r.survey.pages = surveyPages
	for r.survey.due() {
		if err := r.readSurvey(t.Context(), d); err != nil {
			t.Fatal(err)
		}
	}
	if len(offered) != len(positions) || table.reads > 9 {
		t.Errorf("%d reads offered %d keys, want at most 9 for all %d", table.reads, len(offered), len(positions))
	}
}
