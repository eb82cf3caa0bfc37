package transport

import (
	"fmt"
	"testing"
	"time"
)

func TestEndedServicesAreBounded(t *testing.T) {
	var e endedServices
	now := time.Unix(1e9, 0)
	for i := range 3 * endedMax {
		now = now.Add(time.Second)
		e.addCrashes(fmt.Sprint(i), 1)
		e.addDead(now, fmt.Sprint(i))
		e.dead["0"].refused = now
	}
	if len(e.crashes) != endedMax+1 || e.crashes[others] != 2*endedMax {
		t.Errorf("got %d labels, and %d crashes of others", len(e.crashes), e.crashes[others])
	}
	if len(e.dead) != endedMax || e.dead["1"] != nil {
		t.Errorf("got %d dead services, want the %d that were active last", len(e.dead), endedMax)
	}
}
