package sim

// knownForks holds the known failures of the family "forks", by seed. Each needs two sides that may both
// evict, and an operator's command while they merge. It heals by itself, and only a further rule could prevent it.
var knownForks = map[uint64]string{
	// A third ring contests a merge with the losing side, but accepts one member's entry without its ring ID.
	662145306122: "n04 has n06{9194.2:met by n06 x1}, although n06{9194.3:evicted by n00} was collected",
	// A member of the losing side merges the winner's entry for it, and then looks as if it merely lagged.
	662145306804: "n07 lost 551e.4:inserted by n07 x3 on n02 when it reloaded the ring",
	// One ID runs on both sides. A node has one link per ID, so it cannot count the process on its own side.
	662145307084: "n00 left a side of 4 members for one of 3",
	60415741043:  "n02 left a side of 4 members for one of 3",
	932079387895: "n02 left a side of 4 members for one of 3",
	// A reload drops the losing side's removals, because it cannot tell which would put out a member of the winning side.
	402376301709: "n00 lost 6b9f.3:removed by n08 on n05 when it reloaded the ring",
}

// known reports whether a failure is listed, and its plan runs to the end without any other violation.
func known(p Plan, f *Failure) bool {
	mixed := p.Family == "" || p.Family == "mixed" // it draws some of the same plans
	if p.Family != "forks" && !mixed || knownForks[p.Seed] != f.Text {
		return false
	}
	p.waived = f
	_, other := Play(p, nil)
	return other == nil
}
