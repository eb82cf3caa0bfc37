package sim

// knownForks holds the known failures of the family "forks", by seed. Each needs a rule that lets both
// sides evict, and heals by itself.
var knownForks = map[uint64]string{
	// Two IDs each run on both sides. A node has one link per ID, so it cannot count the process on its own side.
	999697672059: "n03 left a side of 4 members for one of 3",
}

// known reports whether a failure is listed, and its plan runs to the end without any other violation.
func known(p Plan, f *Failure) bool {
	if p.Family != "forks" || knownForks[p.Seed] != f.Text {
		return false
	}
	p.waived = f
	_, other := Play(p, nil)
	return other == nil
}
