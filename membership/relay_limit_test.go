package membership

import (
	"math"
	"testing"
	"time"
)

func TestOverloadedNodeRationsRelays(t *testing.T) {
	p := paths{byID: map[string]*path{"relayed": {via: "n3"}}}
	for _, tt := range []struct {
		overloaded bool
		id         string
		at, want   int
	}{
		{false, "a", 0, math.MaxInt},
		{true, "a", 1, 1},
		{true, "b", 2, 0},
		{true, "relayed", 3, math.MaxInt},
		{true, "b", 11, 1},
		{false, "b", 12, math.MaxInt},
	} {
		p.overloaded.Store(tt.overloaded)
		if got := p.relayLimit(tt.id, time.Unix(int64(tt.at), 0), time.Second); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
