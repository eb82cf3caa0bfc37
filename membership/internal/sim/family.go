package sim

import (
	"fmt"
	"strings"
)

// A Family is a distribution of plans. The zero value is that of [Draw].
type Family struct {
	name string
	draw func(seed uint64) Plan
}

// Families returns all families:
//
//   - mixed: the default; see [Draw].
//   - faults: commands and faults at random times.
//   - orchestrated: nodes form a cluster through seeds with outdated addresses, and are then replaced,
//     moved and scaled. They must regroup, evict and collect tombstones within fixed times.
//   - seeds: a cluster forms through one or two seeds, or through a virtual address. Its first nodes
//     are then removed or evicted, and return beside newcomers. Every node must end in one ring, or
//     stay out.
//   - forks: the two sides of a partition evict each other under AnyStays, and then merge amid
//     commands and faults.
//   - deployment, statefulset, database: a controller rolls out and replaces the pods of a
//     [Platform]. The ring must end with exactly the running pods, without an operator.
func Families() []Family {
	return []Family{
		{"mixed", Draw},
		{"faults", varied(DrawFaults)},
		{"orchestrated", varied(DrawDeployment)},
		{"seeds", DrawSeeding},
		{"forks", varied(DrawFork)},
		{"deployment", Deployment.Draw},
		{"statefulset", StatefulSet.Draw},
		{"database", Database.Draw},
	}
}

// varied adds the variations of [Draw] to one kind of plans.
func varied(draw func(uint64) Plan) func(uint64) Plan {
	return func(seed uint64) Plan { return vary(draw(seed), seed%2 == 0) }
}

// FamilyNames lists the names of all families.
func FamilyNames() string {
	var names []string
	for _, f := range Families() {
		names = append(names, f.name)
	}
	return strings.Join(names, ", ")
}

// String returns the family's name.
func (f *Family) String() string { return f.name }

// Set selects the family with the given name. It implements [flag.Value].
func (f *Family) Set(name string) error {
	for _, known := range Families() {
		if known.name == name {
			*f = known
			return nil
		}
	}
	return fmt.Errorf("unknown family %q, want one of %s", name, FamilyNames())
}

// Draw makes the plan of a seed.
func (f *Family) Draw(seed uint64) Plan {
	if f.draw == nil {
		return Draw(seed)
	}
	p := f.draw(seed)
	p.Family = f.name
	return p
}
