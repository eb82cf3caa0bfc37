package scheduler

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestConflictsRepeat(t *testing.T) {
	now, conflict := time.Unix(1e9, 0), protocol.ErrConflict
	for _, tt := range []struct {
		name     string
		outcomes []error
		newAlarm bool // each run is that of another alarm
		want     bool
	}{
		{"the first two are routine", []error{conflict, conflict}, false, false},
		{"the third is not", []error{conflict, conflict, conflict}, false, true},
		{"a success ends the streak", []error{conflict, conflict, nil, conflict}, false, false},
		{"a refusal does not", []error{conflict, conflict, protocol.ErrPaused, conflict}, false, true},
		{"the key's next alarm starts over", []error{conflict, conflict, conflict}, true, false},
	} {
		cs, r := make(conflicts), &task{ID: "id", Created: now}
		var err error
		for _, outcome := range tt.outcomes {
			if tt.newAlarm {
				r.Created = r.Created.Add(time.Second)
			}
			err = cs.note(r, outcome, now)
		}
		if got := errors.Is(err, protocol.ErrRepeatedConflict); got != tt.want || !errors.Is(err, conflict) {
			t.Errorf("%s: got error %v, want a conflict that is repeated: %t", tt.name, err, tt.want)
		}
		if cs.prune(nil, now.Add(conflictMemory+time.Second)); len(cs) > 0 {
			t.Errorf("%s: a row that has not come back is remembered", tt.name)
		}
	}
}
