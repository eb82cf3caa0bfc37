package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/budget"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/measure"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

const clockLong = `Clock benchmarks vector clocks of several sizes. It reports the time and the
allocations to increment, compare, merge, clone, encode and decode a clock, and the
encoded size per entry. "ringbench list metrics" describes each metric.

The clocks are generated from --seed: actors are UUIDs, counters go up to a million,
and timestamps fall within one day. Each benchmark cycles through a few clocks that
stay in the CPU cache, so operations may be slower in a real program. Timings include
up to a nanosecond of loop overhead. Compare and merge are measured warm: package
vectorclock caches whether two clocks have the same actors, and the first comparison
costs about as much as comparing all actor names.

The timing method and the result format are the same as for ringbench run, so compare,
report and budgets work with these results. A budget limit can select a clock size:
{"limits": [{"metric": "clock-encode", "entries": 100, "max": 900},
{"metric": "clock-compare-*-allocs", "max": 0}]}. In CSV output, the clock size is in
the entries column.

`

const clockExample = `  ringbench clock
  ringbench clock --entries 3,30 --only compare,merge
  ringbench clock -o old.json
  ringbench clock --output bench > clock.bench`

// A clockCommand holds the flags of clock.
type clockCommand struct {
	entries []string
	seed    uint64
	benchFlags
}

func newClockCommand(e *env) *cobra.Command {
	c := &clockCommand{}
	cmd := &cobra.Command{
		Use:     "clock",
		Short:   "benchmark vector clocks",
		Long:    clockLong,
		Example: clockExample,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return e.clock(cmd.Context(), c) },
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&c.entries, "entries", []string{"3", "10", "100", "1000"}, "clock sizes, in entries")
	flags.Uint64Var(&c.seed, "seed", 1, "random seed for generating the clocks")
	c.benchFlags.add(cmd, time.Second, "increment,compare,merge,clone,encode,decode")
	flags.Lookup("time").Usage = "measuring time per clock size, across all passes"
	annotate(cmd, annotateOwn, "yes", "only", "budget") // global values of these flags apply to run
	checkNumbers(flags, "entries", measure.ClockEntriesMax)
	return cmd
}

// config validates the flags and returns the configuration to measure.
func (c *clockCommand) config() (measure.ClockConfig, error) {
	mc := measure.ClockConfig{Passes: c.count, Time: c.time, Patience: c.patience, Seed: c.seed}
	var err error
	if mc.Groups, err = measure.ParseClockGroups(c.only); err != nil {
		return mc, cli.Usagef("--only: %w", err)
	}
	if mc.Entries, err = numbers(c.entries, measure.ClockEntriesMax); err != nil {
		return mc, cli.Usagef("--entries: %w", err)
	}
	return mc, nil
}

// clock runs the clock command.
func (e *env) clock(ctx context.Context, c *clockCommand) error {
	mc, err := c.config()
	if err != nil {
		return err
	}
	return e.bench(&c.benchFlags, c.seed, knownOfClocks(mc), func() (*result.File, error) {
		f := &result.File{
			Settings: result.Settings{Passes: mc.Passes, Time: mc.Time},
			Clocks: &result.Clocks{
				Actors: "UUID", CountMax: measure.ClockCountMax, Span: measure.ClockSpan, Digest: measure.ClockDigest(mc.Seed),
			},
		}
		return f, e.fill(ctx, f, mc.Seed, func(begin func(string, int64), step func(int64)) (*measure.Measured, error) {
			mc.Begin, mc.Step = begin, step
			return measure.Clocks(ctx, mc)
		})
	})
}

// knownOfClocks lists the sizes and metrics of a clock run, for validating a budget.
func knownOfClocks(c measure.ClockConfig) budget.Known {
	k := budget.Known{Algos: []string{measure.ClockAlgo}, Entries: c.Entries}
	for _, m := range measure.ClockMetrics() {
		if slices.Contains(c.Groups, m.Group) {
			k.Metrics = append(k.Metrics, m.Name)
		}
	}
	return k
}
