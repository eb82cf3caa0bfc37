package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Keep returns the plan with only some of its steps: those whose numbers are listed,
// separated by commas. An empty list means all.
func (p Plan) Keep(list string) (Plan, error) {
	if list == "" {
		return p, nil
	}
	all := p.Steps
	p.Steps = nil
	for word := range strings.SplitSeq(list, ",") {
		i, err := strconv.Atoi(word)
		if err != nil || i < 0 || i >= len(all) {
			return p, fmt.Errorf("invalid step %q: the plan has %d steps", word, len(all))
		}
		p.Steps = append(p.Steps, all[i])
	}
	return p, nil
}

// String lists the hosts and steps of the plan, the latter with their numbers.
func (p Plan) String() string {
	var b strings.Builder
	for i, h := range p.Hosts {
		fmt.Fprintf(&b, "h%d is %s", i, h.Node)
		for _, also := range [...]struct {
			is   bool
			what string
		}{{h.NoDisk, "no disk"}, {h.Ghost, "never runs"}, {h.Spare, "a spare"}, {h.Foreign, "of another ring"}, {h.Duplicate, "a duplicate"}, {h.Skew.Offset != 0, h.Skew.Offset.String() + " ahead"}} {
			if also.is {
				b.WriteString(", " + also.what)
			}
		}
		b.WriteByte('\n')
	}
	for _, s := range p.Steps {
		fmt.Fprintf(&b, "%3d %v %v\n", s.Number, s.At, s)
	}
	return b.String()
}

// Shrink searches for a plan with fewer steps that violates the same invariant. It returns p
// itself if p violates none.
func Shrink(p Plan) Plan {
	_, failure := Play(p, nil)
	if failure == nil {
		return p
	}
	return shrink(p, func(_ *Run, f *Failure) bool { return f != nil && f.Broke == failure.Broke })
}

// ShrinkToRule searches for a plan with fewer steps in which a rule still applies.
func ShrinkToRule(p Plan, rule Rule) Plan {
	return shrink(p, func(r *Run, f *Failure) bool { return f == nil && r.Stats.Rules[rule].Times > 0 })
}

// shrink removes steps for as long as the result of the plan is wanted.
func shrink(p Plan, wanted func(*Run, *Failure) bool) Plan {
	suffice := func(steps []Step) bool {
		q := p
		q.Steps = steps
		return wanted(Play(q, nil))
	}
	for size := (len(p.Steps) + 1) / 2; size > 0; {
		removed := false
		for at := 0; at < len(p.Steps); {
			rest := slices.Concat(p.Steps[:at], p.Steps[min(at+size, len(p.Steps)):])
			if suffice(rest) {
				p.Steps, removed = rest, true
			} else {
				at += size
			}
		}
		if !removed || size > 1 {
			size /= 2
		}
	}
	return p
}

// Replay returns the command that repeats the run.
func (f *Failure) Replay() string {
	command := fmt.Sprintf("go run ./membership/internal/sim/cmd -seed %d -log", f.Seed)
	if f.Family != "" {
		command += " -family " + f.Family
	}
	return command
}
