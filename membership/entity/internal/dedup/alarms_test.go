package dedup

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestAlarmsRow(t *testing.T) {
	const now = 100
	tests := []struct {
		name      string
		alarms    Alarms
		declared  int
		row, want store.AlarmTime
	}{
		{"none", nil, 1, 50, 0},
		{"the earliest", Alarms{{At: 300}, {}, {At: 200}}, 3, 0, 200},
		{"undeclared", Alarms{{At: 300}, {At: 200}}, 1, 0, 200},
		{"undeclared and due", Alarms{{}, {At: 90}}, 1, 90, 90 + recheckInterval},
		{"declared before the next check", Alarms{{At: 300}, {At: 90}}, 1, 90, 300},
		{"postponed by the queue", Alarms{{At: 90, NotBefore: 500}, {At: 600}}, 2, 90, 90},
		{"another within the delay", Alarms{{At: 90, NotBefore: 500}, {At: 300}}, 2, 90, 300},
		{"another for the same time", Alarms{{At: 90, NotBefore: 500}, {At: 90}}, 2, 90, 91},
		{"postponed after the other has run", Alarms{{At: 90, NotBefore: 500}}, 2, 300, 500},
	}
	for _, tt := range tests {
		if got := tt.alarms.Row(tt.declared, tt.row, now); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
		if again := tt.alarms.Row(tt.declared, tt.want, now); again != tt.want {
			t.Errorf("%s: the row moved again, to %d", tt.name, again)
		}
	}
}
