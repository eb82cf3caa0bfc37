package rule

import "slices"

// EpochLength is the amount by which an accepted loss raises the view's number, so that the view also
// supersedes any that the lost nodes chose among themselves.
const EpochLength = 1 << 32

// Epoch returns the number of losses that an operator has accepted up to a view.
func Epoch(view uint64) uint64 { return view / EpochLength }

// EpochStart returns a number between the views of an epoch and those of the one before.
func EpochStart(view uint64) uint64 { return Epoch(view) * EpochLength }

// A Holder holds the facts about one present or former replica of a range of keys that has lost its majority.
type Holder struct {
	Survives bool // its node has answered, and still has that disk
	Outdated bool // the disk may have values whose tombstones are gone
	Filled   bool // the disk had received the whole range, and has not lost part of it
}

// A Salvage says how much of a range survives.
type Salvage int

// The kinds of salvage, from the best to the worst.
const (
	FromRecent   Salvage = iota // a recent disk had the whole range
	FromOutdated                // only outdated disks had, so deleted values can return
	FromNothing                 // no disk had; the range keeps what unfinished copies have
)

// Sources reports for each holder whether the range is rebuilt from it (rule 15).
func Sources(holders []Holder) (sources []bool, salvage Salvage) {
	switch {
	case slices.ContainsFunc(holders, func(h Holder) bool { return h.Survives && h.Filled && !h.Outdated }):
		salvage = FromRecent
	case slices.ContainsFunc(holders, func(h Holder) bool { return h.Survives && h.Filled }):
		salvage = FromOutdated
	default:
		salvage = FromNothing
	}

	// A disk that is restored, damaged or partly filled only lacks writes, so its records can do no harm.
	// An outdated one can bring back deleted values, so it is the last resort.
	for _, h := range holders {
		sources = append(sources, h.Survives && (!h.Outdated || salvage != FromRecent))
	}
	return sources, salvage
}
