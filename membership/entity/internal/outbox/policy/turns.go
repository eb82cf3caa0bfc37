package policy

import "time"

const (
	// MaxPoolBytes limits the bodies of the messages in a pool.
	MaxPoolBytes = 64 << 20

	// A receiver's window grows to maxWindow while its deliveries take less than queueingTime, or
	// little more than twice the quickest, as when each waits for two commits.
	maxWindow    = 256
	queueingTime = 100 * time.Millisecond

	// minWaiting is the least number of keys for which a host may wait for turns. With fewer, some hosts
	// would be idle whenever the next keys happen to belong to the others.
	minWaiting = 32
)

// A Window is the number of deliveries to one receiver that may be in flight. The zero value allows one.
type Window struct {
	extra    int // deliveries beyond the first
	quickest time.Duration
}

// Size returns the number of deliveries.
func (w *Window) Size() int { return w.extra + 1 }

// Observe adjusts the window to the duration of a delivery, by additive increase and multiplicative
// decrease. A delivery that takes much longer than the quickest has probably waited in the mailbox, where a
// call to the key would wait as long. The window then halves.
func (w *Window) Observe(took time.Duration) {
	if w.quickest == 0 || took < w.quickest {
		w.quickest = max(took, 1)
	}
	size := max(w.Size()/2, 1)
	allowance := min(3*w.quickest/2, 2*time.Second)
	if took < max(queueingTime, w.quickest+allowance) {
		size = min(w.Size()+3, maxWindow)
	}
	w.extra = size - 1
}

// Limits holds the settings of a kind that bound its messages and alarms.
type Limits struct {
	MaxDeliveries int
	Enforced      bool    // the receivers enforce MaxDeliveries, which is not the default
	MaxRate       float64 // per second, on all hosts
}

// Throttled reports whether a handler needs a turn.
func (l Limits) Throttled() bool { return l.Enforced || l.MaxRate > 0 }

// FreeKeys returns the number of further keys whose alarms in memory one of the given number of hosts may
// deliver. It holds alarms for some keys, of which some wait for a turn. The result may be negative.
func (l Limits) FreeKeys(held, waiting, hosts int) int {
	maxRunning, maxWaiting := l.MaxDeliveries, l.MaxDeliveries
	if l.Enforced {
		// One key more makes the receiver's limit the binding one, and keys take turns there after every run.
		maxRunning++
	}
	if l.MaxRate > 0 {
		// The work of two seconds keeps the gate busy.
		maxWaiting = int(min(2*l.MaxRate/float64(max(hosts, 1)), float64(maxWaiting)))
	}
	return min(maxRunning-(held-waiting), max(maxWaiting, minWaiting)-waiting)
}
