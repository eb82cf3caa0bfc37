package policy

import (
	"cmp"
	"time"
)

const (
	// minHorizon is the work that a host leases in advance, so that rows share statements.
	minHorizon = 100 * time.Millisecond

	// maxReserve limits the keys that it leases rows for in advance.
	maxReserve = 1024

	// maxStalled is the least number of keys that may hold rows without needing a slot.
	maxStalled = 64

	// These limit the rows that it leases for one key, and their bodies.
	maxDepth      = 2 * maxWindow
	depthByWindow = 8
	maxDepthBytes = 4 << 20
)

// A Load describes the stored rows that a host holds.
type Load struct {
	Rows, Bytes int
	Keys        int           // that have rows
	Running     int           // keys whose handlers run
	Overdue     int           // those of them that have run for too long; see [Room.Overdue]
	Waiting     int           // other keys whose handlers could start
	Run         time.Duration // the estimated time of a handler, or 0 before the first
}

// Room decides how many stored rows a host takes.
type Room struct {
	Limits
	Capacity int           // in rows
	Interval time.Duration // between two starts at the host's part of MaxRate, or 0
	Latency  time.Duration // of a statement

	// Opens is the time until the host may lease a row, if that is positive.
	Opens time.Duration
}

// EstimateRun returns the estimate that follows the run of a handler. It is positive.
func EstimateRun(old, took time.Duration) time.Duration {
	return max((cmp.Or(old, took)+took)/2, time.Microsecond)
}

// Horizon returns the work that a host leases in advance. Half of it outlasts the four statements that
// can precede a run: the reads of scheduled and of ready rows, the lease, and the load of the state.
func (r Room) Horizon() time.Duration { return max(minHorizon, 8*r.Latency) }

// Overdue reports whether a handler has run for so long that the estimate does not apply to it. Its slot
// then needs no reserve.
func (r Room) Overdue(l Load, elapsed time.Duration) bool { return elapsed > max(r.Horizon(), 2*l.Run) }

// FreeKeys returns the number of further keys for which the host may lease rows. It may be negative.
func (r Room) FreeKeys(l Load) int {
	free, _ := r.free(l)
	return free
}

// Refill reports whether a read is worthwhile: a slot is free, or half of the reserve is used.
func (r Room) Refill(l Load) bool {
	free, reserve := r.free(l)
	return free > 0 && free >= reserve/2
}

// free returns the number of further keys for which the host may lease rows. Reserve is the number of keys that it
// leases for in advance, beyond those that can run at once. A slot is the right to run one handler under MaxDeliveries.
func (r Room) free(l Load) (keys, reserve int) {
	if l.Bytes >= MaxPoolBytes || r.Opens > 0 { // the host has no memory for a row, or may not lease one yet
		return 0, 0
	}

	keys = r.MaxDeliveries - l.Keys
	if r.Enforced { // MaxDeliveries limits the running handlers
		keys, reserve = r.freeBySlots(l)
	}
	if r.Interval > 0 { // the kind has a MaxRate
		keys, reserve = r.limitByRate(l, keys, reserve)
	}

	// Each key needs memory for at least one row.
	if rows := r.Capacity - l.Rows; rows < keys {
		return rows, 0
	}
	return keys, reserve
}

// freeBySlots returns the results of free as far as the slots decide them. The reserve is the number of rows that the
// slots will finish within the horizon.
func (r Room) freeBySlots(l Load) (keys, reserve int) {
	if l.Run > 0 {
		slots := max(r.MaxDeliveries-l.Overdue, 0)
		reserve = int(min(float64(slots)*float64(r.Horizon())/float64(l.Run), maxReserve))
	}
	places := min(r.MaxDeliveries, r.Capacity) + reserve // for the keys that run, or wait for a slot

	// A key that commits, or waits for a call to end, needs no slot. The host must not collect any number of such keys.
	maxKeys := 2*places + maxStalled
	return min(places-l.Running-l.Waiting, maxKeys-l.Keys), reserve
}

// limitByRate adjusts the results of free to MaxRate.
func (r Room) limitByRate(l Load, keys, reserve int) (limitedKeys, limitedReserve int) {
	// The host holds a waiting key for each row that may start within twice the horizon, plus the next to run.
	paced := int(min(2*r.Horizon()/r.Interval, maxReserve))
	keys = min(keys, 1+paced-l.Waiting)
	reserve = min(cmp.Or(reserve, paced), paced)

	// If no key waits, and fewer slots are free than the reserve, the slots limit the host instead of the rate. Report no
	// reserve then, or Refill would leave a slot idle until half of the reserve was free.
	if r.MaxDeliveries-l.Running < reserve && l.Waiting == 0 {
		return keys, 0
	}
	return keys, reserve
}

// Depth returns the number of unfinished rows that the host may lease for one key: the next, and as many as
// run within the horizon. The other arguments describe the key, and run may be 0.
func (r Room) Depth(l Load, run time.Duration, window, bytes int) int {
	run = cmp.Or(run, l.Run)
	if run == 0 || bytes >= maxDepthBytes || !r.Fits(l, 1) {
		return 1
	}
	// At a limit, the key shares the slots or the rate with the others.
	keys := float64(max(l.Running+l.Waiting, 1))
	period := max(float64(run), float64(run)*keys/float64(r.MaxDeliveries), float64(r.Interval)*keys)
	return int(min(1+float64(r.Horizon())/period, float64(depthByWindow*window), maxDepth))
}

// Fits reports whether the host has the memory for another row of a key of which it holds the given number.
//
// A few slow keys with long backlogs could fill the whole capacity, and a single message to an idle key
// would wait for them. So once half of it is used, only a key without rows gets one.
func (r Room) Fits(l Load, held int) bool {
	if held > 0 {
		return l.Rows < r.Capacity/2 && l.Bytes < MaxPoolBytes/2
	}
	return l.Rows < r.Capacity && l.Bytes < MaxPoolBytes
}
