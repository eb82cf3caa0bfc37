// Package measure takes the measurements of ringbench run and ringbench clock.
//
// Exact metrics (balance, key movement, memory, replica faults and allocations)
// depend only on the keys and nodes, or on the clocks, and are counted once.
// Timings are measured so that two runs of the same code agree even on a shared
// machine:
//
//   - The unit of replication is an instance: a placement or set of clocks built in
//     fresh memory, since memory layout alone changes a timing by several percent.
//     Each pass builds two instances of every configuration, called twins. The
//     difference between twins estimates the noise.
//   - Each pass visits every instance several times, in random order across all
//     configurations, so that drift affects them equally. A visit warms the caches
//     and times a few batches of about 250 microseconds.
//   - A fixed reference workload, arithmetic that saturates the core and touches no
//     memory, runs just before and after every batch. Work on a sibling hardware
//     thread slows both the batch and the reference considerably. A batch is quiet
//     if both reference runs were within [quietSlack] of the run's best speed. Only
//     quiet batches are used.
//   - A pass with too few quiet batches is repeated until the time allowed by
//     Patience runs out. A row that still has too few is marked busy, and is never
//     compared.
//   - All times come from one stopwatch, whose resolution is checked first. A row
//     whose batches last fewer than [ticksMin] of its ticks is skipped.
//
// A sample of a row is the median of the quiet batches of one instance; the
// value of the row is the median of its samples.
package measure
