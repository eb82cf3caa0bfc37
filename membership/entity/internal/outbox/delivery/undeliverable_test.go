package delivery

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

func TestUndeliverableRowIsCountedUntilItIsGone(t *testing.T) {
	waiting := store.Backlog{Messages: 1, OldestMessage: time.Hour}
	ageless := store.Backlog{Messages: 1} // the row is running, or only a new message remains
	for _, tt := range []struct {
		name         string
		measurements []store.Backlog // the first comes 5 s after the refusal
		want         int
	}{
		{"it waits", []store.Backlog{waiting, waiting}, 1},
		{"it is running during a measurement", []store.Backlog{waiting, ageless}, 1},
		{"it is running during two that are apart", []store.Backlog{ageless, waiting, ageless}, 1},
		{"the queue is empty", []store.Backlog{{}}, 0},
		{"only newer messages remain", []store.Backlog{ageless, ageless}, 0},
		{"it has not come back", []store.Backlog{waiting, waiting, waiting, waiting, waiting}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := NewReporter(Config{Life: t.Context()})
				r.Note(&store.Message{ID: "1", Key: "k", Method: "m"}, transport.ErrNoHandler, 40*time.Second)
				time.Sleep(5 * time.Second)

				next := 0
				go r.MeasureBacklog(func() (store.Backlog, error) {
					next++
					return tt.measurements[next-1], nil
				})
				time.Sleep(time.Duration(len(tt.measurements))*backlogInterval - time.Second)
				if got := r.Backlog().Undeliverable; got != tt.want {
					t.Errorf("got %d undeliverable messages, want %d", got, tt.want)
				}
			})
		})
	}
}
