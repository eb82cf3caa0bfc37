package modelcheck

import (
	"fmt"
	"slices"
)

// A Result is the outcome of a search.
type Result struct {
	// States is the number of distinct states that were reached.
	States int

	// Violation is "duplicate state" or "lost state". It is empty if the
	// invariant holds in every reachable state.
	Violation string

	// Trace is a shortest sequence of steps that leads to the violation.
	Trace []string

	// Unused lists the steps that were never enabled.
	Unused []string
}

// A visit records a state and the step that first reached it.
type visit struct {
	state      state
	rule, i, j uint8
	parent     int32
}

// Search visits the reachable states breadth-first, and stops at the first
// one that violates the invariant.
func (m Model) Search() Result {
	visits := []visit{{}}
	seen := map[state]bool{{}: true}
	used := make([]bool, len(rules))
	var next state
	for at := 0; at < len(visits); at++ {
		for r, rule := range rules {
			for n := range uint8(hosts * hosts) {
				i, j := n/hosts, n%hosts
				next = visits[at].state
				if !rule.pair && j > 0 || !rule.apply(m, &next, i, j) {
					continue
				}
				used[r] = true
				if seen[next] {
					continue
				}
				seen[next] = true
				visits = append(visits, visit{next, uint8(r), i, j, int32(at)})
				if v := next.violation(); v != "" {
					return Result{States: len(visits), Violation: v, Trace: trace(visits)}
				}
			}
		}
	}
	result := Result{States: len(visits)}
	for r, rule := range rules {
		if !used[r] {
			result.Unused = append(result.Unused, rule.name)
		}
	}
	return result
}

func (s *state) violation() string {
	switch n := s.copies(); {
	case n > 1, n == 1 && !s.exists:
		return "duplicate state"
	case n == 0 && s.exists:
		return "lost state"
	}
	return ""
}

// trace describes the steps that lead to the last visit.
func trace(visits []visit) []string {
	var steps []string
	for at := int32(len(visits) - 1); at != 0; at = visits[at].parent {
		v := visits[at]
		step := fmt.Sprintf("host %d %s", v.i, rules[v.rule].name)
		if rules[v.rule].pair {
			step += fmt.Sprintf(" host %d", v.j)
		}
		steps = append(steps, step)
	}
	slices.Reverse(steps)
	return steps
}
