package mysqlstore

import (
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/storage"
)

func TestFitOneStatement(t *testing.T) {
	update := func() *storage.Write { return &storage.Write{Commit: entity.Commit{Old: 1, State: []byte("state")}} }
	for n, want := range map[int]bool{1: true, maxCases: true, maxCases + 1: false} {
		if got := fitOneStatement(slices.Repeat([]*storage.Write{update()}, n)); got != want {
			t.Errorf("%d updates: got %v, want %v", n, got, want)
		}
	}
	for name, change := range map[string]func(*storage.Write){
		"creates":         func(w *storage.Write) { w.Old = 0 },
		"deletes":         func(w *storage.Write) { w.State = nil },
		"sends":           func(w *storage.Write) { w.Send = make([]entity.Message, 1) },
		"consumes":        func(w *storage.Write) { w.Consume = []string{"id"} },
		"sets an alarm":   func(w *storage.Write) { w.SetAlarm = true },
		"sets a document": func(w *storage.Write) { w.SetDocument = true },
		"keeps its meta":  func(w *storage.Write) { w.Swap = true },
	} {
		other := update()
		change(other)
		if fitOneStatement([]*storage.Write{update(), other}) {
			t.Errorf("a write that %s shares the statement of an update", name)
		}
	}
}
