package main

import (
	"flag"
	"fmt"
	"io"

	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

// A single holds the flags that select and vary the run of one plan.
type single struct {
	seed         int64
	load, save   string
	steps, reach string
	log, shrink  bool
}

func (s *single) define(f *flag.FlagSet) {
	f.Int64Var(&s.seed, "seed", -1, "single seed to run; with -plan, the seed of another timing")
	f.StringVar(&s.load, "plan", "", "file of a saved plan to run")
	f.StringVar(&s.save, "save", "", "with -seed or -plan: file to write the plan to, after any minimizing")
	f.BoolVar(&s.log, "log", false, "with -seed or -plan: log every event")
	f.StringVar(&s.steps, "steps", "", "with -seed or -plan: run only these steps of the plan, such as 3,7,9")
	f.BoolVar(&s.shrink, "shrink", false, "with -seed or -plan: minimize the steps that violate the same invariant")
	f.StringVar(&s.reach, "reach", "", "with -seed or -plan: minimize the steps in which this rule applies, such as Fork/crossed")
}

// selected reports whether the flags name one plan, rather than a range.
func (s *single) selected() bool { return s.seed >= 0 || s.load != "" }

// run plays the plan, and returns the exit code.
func (s *single) run(family sim.Family, stdout, stderr io.Writer) int {
	plan, err := s.plan(family)
	if err == nil && s.save != "" {
		err = plan.Save(s.save)
	}
	if err != nil {
		fmt.Fprintln(stderr, "sim:", err)
		return 2
	}

	var log io.Writer
	if s.log {
		log = stdout
	}
	plan.World.HashOutputs = true
	r, failure := sim.Play(plan, log)
	fmt.Fprint(stdout, plan)
	fmt.Fprintf(stdout, "run %016x\n", r.Hash())
	if r.Stats.Misjudged > 0 {
		fmt.Fprintln(stdout, "a node left the larger side of a fork, but could not have known that; this is no violation")
	}
	if r.Stats.Exempted > 0 {
		fmt.Fprintln(stdout, "a command failed, was lost or was undone in a fork that outlasted ForgetAfter; this is no violation")
	}
	if failure != nil {
		fmt.Fprintln(stdout, failure)
		return 1
	}
	return 0
}

// plan draws or loads the plan, and reduces its steps as the flags request.
func (s *single) plan(family sim.Family) (plan sim.Plan, err error) {
	if s.load == "" {
		plan = family.Draw(uint64(s.seed))
	} else if plan, err = sim.LoadPlan(s.load); err != nil {
		return plan, err
	}
	if s.seed >= 0 {
		plan.Seed = uint64(s.seed)
	}

	if plan, err = plan.Keep(s.steps); err != nil {
		return plan, err
	}
	if s.shrink {
		plan = sim.Shrink(plan)
	}
	if s.reach != "" {
		plan = sim.ShrinkToRule(plan, sim.ParseRule(s.reach))
	}
	return plan, nil
}
