package nodelog

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFullQueueKeepsWarningsAndCountsOmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		q := NewQueue(slog.New(slog.NewTextHandler(w, nil)))
		log := q.Logger()
		log.Info("blocks")
		q.Flush(time.Second)
		for range maxWaiting + 3 {
			log.Info("routine")
		}
		log.Warn("urgent")

		go func() {
			q.Flush(time.Second)
			w.Close()
		}()
		text, _ := io.ReadAll(r)
		for part, want := range map[string]int{"routine": maxWaiting, "urgent": 1, "records=3\n": 1} {
			if got := strings.Count(string(text), part); got != want {
				t.Errorf("the log has %q %d times, want %d", part, got, want)
			}
		}
	})
}
