package transport

import (
	"fmt"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// serversTable has the rows of a process with thousands of servers.
const serversTable = "servers"

const (
	fleetSize  = 8000
	fleetCasts = 20 * fleetSize

	// workersMemory limits the resident memory of a new server with SetWorkers, in kB.
	workersMemory = 3.5
)

// The values of a sample of [bench.servers].
const (
	startCPU = iota
	newMemory
	calledMemory
	callCPU
	castCPU
	fleetValues
)

// servers compares the cost of many mostly idle servers with that of Erlang's.
func (b *bench) servers() report.Work {
	run := func() ([]report.Row, error) {
		rigs := append(rigsOf(system.Fleets()), erlangRig())
		results, err := b.turns(rigs, func(r *rig) (values []float64, err error) {
			defer r.stop() // a used process would start its servers in memory that it already has
			err = r.use(func(l loader) (err error) {
				values, err = b.sampleFleet(l)
				return err
			})
			return values, err
		})
		if err != nil {
			return nil, err
		}

		var rows []report.Row
		for value, row := range [fleetValues]struct{ name, unit string }{
			startCPU:     {"start a server, CPU", "us"},
			newMemory:    {"resident memory of a new server", "kB"},
			calledMemory: {"resident memory of a called server", "kB"},
			callCPU:      {"call to one of 8,000 servers, CPU", "us"},
			castCPU:      {"cast to one of 8,000 servers, CPU", "us"},
		} {
			plain := fill(row.name, row.unit, results, value, "", rivals)
			workers := plain.withOurs(plain.variants[0])
			plain.sooner(0)
			workers.sooner(0)
			if value == newMemory && !workers.row.Ours.None() {
				workers.row.Below(workersMemory, float64(workers.row.Ours))
			}
			rows = append(rows, b.finishRow(plain), b.finishRow(workers))
		}
		return rows, nil
	}
	memoryGoal := fmt.Sprintf("resident memory with %s: ours <= %g kB", system.WithWorkers, workersMemory)
	return report.Work{Name: "8,000 servers", Run: run, Goals: []string{memoryGoal}}
}

// sampleFleet starts the servers in a new process, and returns the values of one sample. Times are in
// nanoseconds. A value is NaN if the operating system does not report it.
func (b *bench) sampleFleet(l loader) ([]float64, error) {
	fleet, ok := l.(system.Fleet)
	if !ok {
		fleet = l.(goPair).Client.(system.Fleet)
	}
	server := l.PIDs()[0]
	values := make([]float64, fleetValues)

	if err := fleet.Collect(); err != nil {
		return nil, err
	}
	empty := residentMemory(server)
	memoryPerServer := func() (float64, error) {
		err := fleet.Collect()
		return (residentMemory(server) - empty) * (1 << 20) / 1e3 / fleetSize, err
	}

	before, timed := measure.OfProcess(server)
	if err := fleet.StartServers(fleetSize); err != nil {
		return nil, err
	}
	after, _ := measure.OfProcess(server)
	values[startCPU] = math.NaN()
	if timed {
		values[startCPU] = float64(after-before) / fleetSize
	}

	var err error
	if values[newMemory], err = memoryPerServer(); err != nil {
		return nil, err
	}
	// Each server is called at least once, however slow the machine is.
	var calls int
	var busy time.Duration
	for calls < fleetSize {
		var sample load.Calls
		took, err := cpu(l, func() (err error) {
			sample, err = l.Rate(64, b.sample())
			return err
		})
		if err != nil {
			return nil, err
		}
		calls += sample.Calls + sample.Warm
		busy += took
	}
	values[callCPU] = float64(busy) / float64(calls)
	if values[calledMemory], err = memoryPerServer(); err != nil {
		return nil, err
	}

	values[castCPU], err = castCost(l)
	return values, err
}

// castCost returns the nanoseconds of CPU time that one small cast costs both processes.
func castCost(l loader) (float64, error) {
	var casts load.Flow
	busy, err := cpu(l, func() (err error) {
		casts, err = l.OneWay(load.Small, fleetCasts)
		return err
	})
	if err == nil && casts.Delivered != fleetCasts {
		err = fmt.Errorf("got %d casts, want %d", casts.Delivered, fleetCasts)
	}
	return float64(busy) / fleetCasts, err
}
