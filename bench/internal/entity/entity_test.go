package entity_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/entity"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// The benchmarks check their own replies and counts of states. Speed is not tested here.
func TestEveryRowHasAValue(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about 15 seconds")
	}
	for _, w := range entity.Group().Works(report.Env{Quick: true, Logf: t.Logf}) {
		t.Run(w.Name, func(t *testing.T) {
			rows, err := w.Run()
			if err != nil || len(rows) == 0 {
				t.Fatalf("got %d rows and error %v", len(rows), err)
			}
			for _, r := range rows {
				if r.Ours.None() || r.Ours < 0 {
					t.Errorf("%s: got %v, want a value", r.Work, r.Ours)
				}
			}
		})
	}
}
