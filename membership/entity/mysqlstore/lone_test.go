package mysqlstore

import (
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

func TestFitOneStatement(t *testing.T) {
	update := func() *sqlbase.Write { return &sqlbase.Write{Old: 1, State: []byte("state")} }
	for n, want := range map[int]bool{1: true, maxCases: true, maxCases + 1: false} {
		if got := fitOneStatement(slices.Repeat([]*sqlbase.Write{update()}, n)); got != want {
			t.Errorf("%d updates: got %v, want %v", n, got, want)
		}
	}
	for name, change := range map[string]func(*sqlbase.Write){
		"creates":         func(w *sqlbase.Write) { w.Old = 0 },
		"deletes":         func(w *sqlbase.Write) { w.State = nil },
		"sends":           func(w *sqlbase.Write) { w.Send = make([]entity.Message, 1) },
		"consumes":        func(w *sqlbase.Write) { w.Consume = []string{"id"} },
		"sets an alarm":   func(w *sqlbase.Write) { w.SetAlarm = true },
		"sets a document": func(w *sqlbase.Write) { w.SetDocument = true },
		"keeps its meta":  func(w *sqlbase.Write) { w.Swap = true },
	} {
		other := update()
		change(other)
		if fitOneStatement([]*sqlbase.Write{update(), other}) {
			t.Errorf("a write that %s shares the statement of an update", name)
		}
	}
}
