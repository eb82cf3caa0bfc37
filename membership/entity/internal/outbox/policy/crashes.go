package policy

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

// A row is a suspect if a host has crashed while it held the row. Any suspect may be the cause, and further
// crashes show which:
//
//   - After one crash, which usually no row has caused, suspects run like any other row, and keep their count.
//   - After two, they start one by one, the oldest first. The cause of a third crash is then probably among
//     the last that started.
//   - After three, they run alone, the newest first. A fourth crash parks the row, and all other suspects
//     return to the first step.
//   - If that takes too long, half of them run at once. Each further crash, or its absence, halves their number.

// CrashedText is the error of a row that is parked because of its crashes.
const CrashedText = "its host crashed 4 times while running it"

// gatherTime is the time within which the suspects of one crash become due.
const gatherTime = MinLease * 3 / 2

// ReceiverCrashed reports whether an attempt has ended because its receiver went down while it had the row.
func ReceiverCrashed(err error) bool {
	return errors.Is(err, transport.ErrNodeDown) && !transport.NotDelivered(err)
}

// Paced reports whether a row with the given crashes waits for other suspects; see [SuspectsAtOnce].
func Paced(crashes int) bool { return crashes > 1 }

// SuspectsAtOnce returns the number of [Paced] suspects that a node may run at once, if the next one has the
// given crashes and suspects have been waiting for the given time. A host may have held thousands, each of which
// takes long, so the number grows exponentially while no further crash occurs.
//
// None runs during the first gatherTime. The leases of a crashed host expire at different times, so the
// suspects would otherwise start in that order, instead of the order of [CompareSuspects].
func SuspectsAtOnce(crashes int, waited time.Duration) int {
	const maxDoublings = 12
	switch {
	case waited < gatherTime:
		return 0
	case crashes == 2:
		doublings := min(waited.Minutes()/5, maxDoublings)
		return int(max(1+5*doublings, math.Exp2(doublings)))
	}
	return 1
}

// HalvesSuspects reports whether the given number of suspects of three crashes should stop running one by
// one, after the given time. Halving can cost further crashes, so it is only for long jobs.
func HalvesSuspects(count int, waited time.Duration) bool {
	return count > 2 && waited >= 15*time.Minute
}

// CompareSuspects returns the order in which suspects run. Those with the most crashes go first, so that
// one culprit is parked before the next gains a crash.
func CompareSuspects(a, b store.Row) int {
	byAge := cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	if a.Crashes == store.MaxCrashes-1 {
		byAge = -byAge
	}
	return cmp.Or(cmp.Compare(b.Crashes, a.Crashes), byAge)
}
