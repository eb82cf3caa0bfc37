package sqlbase

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestSchemaWatchFollowsMigrationsAndRestores(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var actual Schema
		var outage error
		reads := 0
		w, err := WatchSchema(t.Context(), func(context.Context) (Schema, error) {
			reads++
			return actual, outage
		})
		if err != nil {
			t.Fatal(err)
		}
		check := func(when string, wait time.Duration, want bool, wantReads int) {
			t.Helper()
			time.Sleep(wait)
			w.Current()
			w.Current()
			synctest.Wait()
			if got := w.Current().Status; got != want || reads != wantReads {
				t.Errorf("%s: Status is %v after %d reads, want %v after %d", when, got, reads, want, wantReads)
			}
		}
		actual.Status = true
		check("soon after a migration", 59*time.Second, false, 1)
		check("a minute after it", time.Second, true, 2)

		actual.Status = false
		outage = errors.New("down")
		check("during an outage", time.Hour, true, 3)

		outage = nil
		w.Expire()
		check("right after a failure", 0, true, 3)
		check("a second after it", time.Second, false, 4)
	})
}
