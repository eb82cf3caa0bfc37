// Command cmd runs simulated clusters by their seeds.
//
//	go run ./membership/internal/sim/cmd -n 1000000 -for 10m -json totals.json
//	go run ./membership/internal/sim/cmd -seed 17 -log
//	go run ./membership/internal/sim/cmd -seed 17 -shrink -save plan.json
//	go run ./membership/internal/sim/cmd -plan plan.json -log
//	go run ./membership/internal/sim/cmd -family forks -n 3000 -rules
//	go run ./membership/internal/sim/cmd -hashes -from 0 -n 2000
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run implements main, and returns the exit code: 1 if an invariant was violated, and 2 for a
// usage or output error.
func run(args []string, stdout, stderr io.Writer) int {
	f := flag.NewFlagSet("sim", flag.ContinueOnError)
	f.SetOutput(stderr)
	var family sim.Family
	f.Var(&family, "family", "family of plans, by default the first of: "+sim.FamilyNames())
	rules := f.Bool("rules", false, "print how often each admission rule applied")
	var one single
	one.define(f)
	from := f.Uint64("from", 0, "first seed of the range; random unless given")
	n := f.Uint64("n", 1000, "number of seeds")
	limit := f.Duration("for", time.Hour, "time after which no further seeds are started")
	show := f.Int("show", 5, "number of failures to print per invariant")
	hashes := f.Bool("hashes", false, "print a hash of all outputs for each seed of the range, to compare two builds")
	nodes := f.Int("nodes", 0, "simulate one cluster of this size for a minute instead, and report the cost per node")
	var scale sim.Scale
	f.BoolVar(&scale.Silent, "silent", false, "with -nodes: crash by power loss, so that no connection is reset")
	f.BoolVar(&scale.Apart, "apart", false, "with -nodes: share no memory between nodes at the start")
	var stress sim.Stress
	f.IntVar(&stress.Loss, "loss", 0, "with -nodes: segments per thousand that are retransmitted")
	f.IntVar(&stress.Joins, "joins", 0, "with -nodes: number of nodes that join during the minute")
	f.DurationVar(&stress.MessageCost, "cost", 0, "with -loss or -joins: time per message on one processor that all nodes share")
	file := f.String("json", "", "file to write the totals to, as JSON")
	workers := f.Int("workers", 0, "number of concurrent simulations; 0 means one per processor")
	if err := f.Parse(args); err != nil {
		return 2
	}
	if *nodes > 0 {
		stress.Seed, stress.Nodes, stress.For = *from, *nodes, time.Minute
		return large(stress, scale, stdout)
	}
	if one.selected() {
		return one.run(family, stdout, stderr)
	}
	given := false
	f.Visit(func(f *flag.Flag) { given = given || f.Name == "from" })
	if !given {
		*from = sim.NewRange()
	}
	if *hashes {
		printHashes(family, *from, *n, stdout)
		return 0
	}
	fmt.Fprintf(stdout, "repeat this range with -from %d -n %d\n", *from, *n)
	began := time.Now()
	all := sim.Seeds{Family: family, From: *from, N: *n, Until: began.Add(*limit), Workers: *workers}
	all.Progress = progress(all, began, stderr)
	stats, broken := all.Run()
	printFailures(broken, *show, stdout)
	fmt.Fprintf(stdout, "%d seeds in %v\n", stats.Runs, time.Since(began).Round(time.Millisecond))
	fmt.Fprint(stdout, stats.Table())
	if *rules {
		fmt.Fprint(stdout, stats.RuleTable())
	}
	if err := save(*file, &stats); err != nil {
		fmt.Fprintln(stderr, "sim:", err)
		return 2
	}
	if len(broken) > 0 {
		return 1
	}
	return 0
}

// progress returns a function that prints each failure, and the progress every five seconds.
func progress(all sim.Seeds, began time.Time, stderr io.Writer) func(uint64, *sim.Failure) {
	last, failures := began, 0
	return func(done uint64, failed *sim.Failure) {
		if failed != nil {
			failures++
			fmt.Fprintln(stderr, "sim:", failed) // the end may be hours away
		}
		if now := time.Now(); now.Sub(last) >= 5*time.Second {
			last = now
			rate := float64(done) / now.Sub(began).Seconds()
			eta := min(time.Duration(float64(all.N-done)/rate*float64(time.Second)), time.Until(all.Until))
			fmt.Fprintf(stderr, "sim: %d of %d seeds, %.0f per second, %d failed, %v left\n", done, all.N, rate, failures, eta.Round(time.Second))
		}
	}
}

// printFailures prints the first few failures of each invariant.
func printFailures(broken []*sim.Failure, show int, stdout io.Writer) {
	for _, group := range sim.ByInvariant(broken) {
		fmt.Fprintf(stdout, "%d seeds break %v\n", len(group), group[0].Broke)
		for _, failure := range group[:min(show, len(group))] {
			fmt.Fprintf(stdout, "  %v\n    %s\n", failure, failure.Replay())
		}
	}
}

// printHashes runs a range of seeds, and prints the hash of each run.
func printHashes(family sim.Family, from, n uint64, stdout io.Writer) {
	defer debug.SetGCPercent(debug.SetGCPercent(1600)) // as in sim.Seeds
	for i := range n {
		plan := family.Draw(from + i)
		plan.World.HashOutputs = true
		r, _ := sim.Play(plan, nil)
		fmt.Fprintf(stdout, "%d %016x\n", plan.Seed, r.Hash())
	}
}

// large runs one large cluster: under the load of s if it has one, and with crashes otherwise.
func large(s sim.Stress, scale sim.Scale, stdout io.Writer) int {
	if s.Loss+s.Joins == 0 {
		scale.Seed, scale.Nodes, scale.Time, scale.Crashes = s.Seed, s.Nodes, s.For, min(20, s.Nodes/4)
		fmt.Fprintln(stdout, scale.Run())
		return 0
	}
	result, failure := s.Run()
	fmt.Fprintln(stdout, result)
	if failure != nil {
		fmt.Fprintln(stdout, failure)
		return 1
	}
	return 0
}

// save writes the totals to a file, unless the name is empty.
func save(file string, stats *sim.Stats) error {
	if file == "" {
		return nil
	}
	data, err := json.MarshalIndent(stats, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(data, '\n'), 0o644)
}
