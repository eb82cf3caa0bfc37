package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Rule identifies a rule of package admission.
type Rule struct{ Decision, Name string }

// String returns a name such as Meet/leaving.
func (r Rule) String() string { return r.Decision + "/" + r.Name }

// ParseRule is the inverse of [Rule.String].
func ParseRule(s string) Rule {
	decision, name, _ := strings.Cut(s, "/")
	return Rule{decision, name}
}

// Firings counts how often a rule has applied.
type Firings struct {
	Times int
	Runs  int
	Seed  uint64 // the lowest of those runs
}

func (f Firings) plus(o Firings) Firings {
	if f.Runs == 0 {
		return o
	}
	return Firings{Times: f.Times + o.Times, Runs: f.Runs + o.Runs, Seed: min(f.Seed, o.Seed)}
}

// countRule is the observer of all nodes of a run.
func (r *Run) countRule(decision, name string) {
	rule := Rule{decision, name}
	r.Stats.Rules[rule] = Firings{Times: r.Stats.Rules[rule].Times + 1, Runs: 1, Seed: r.plan.Seed}
	if r.world.Log != nil {
		r.world.Logf("          rule %v applies in the next step", rule)
	}
}

// RuleTable formats the rules that have applied, the rarest first.
func (s *Stats) RuleTable() string {
	rarer := func(a, b Rule) int {
		return cmp.Or(cmp.Compare(s.Rules[a].Runs, s.Rules[b].Runs), cmp.Compare(a.String(), b.String()))
	}
	var b strings.Builder
	const row = "%-40v %8v %12v %14v\n"
	fmt.Fprintf(&b, row, "rule", "runs", "times", "first seed")
	for _, rule := range slices.SortedFunc(maps.Keys(s.Rules), rarer) {
		f := s.Rules[rule]
		fmt.Fprintf(&b, row, rule, f.Runs, f.Times, f.Seed)
	}
	return b.String()
}
