package transport

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// growth tracks the memory growth of a process. It uses the peak, because memory that is freed after a flood was still needed
// during it.
type growth struct {
	pid    int
	before float64 // MiB; NaN if unavailable
}

// watchGrowth resets the peak memory of process pid, and records it as the baseline.
func watchGrowth(pid int) growth {
	const ofPeak = "5" // resets the peak to the current resident size; see proc(5)
	err := os.WriteFile(processFile(pid, "clear_refs"), []byte(ofPeak), 0)
	if err != nil {
		return growth{pid, math.NaN()}
	}
	return growth{pid, peakMemory(pid)}
}

// most returns the growth of the peak memory since watchGrowth, in MiB, or NaN if it is unavailable.
func (g growth) most() float64 { return peakMemory(g.pid) - g.before }

// peakMemory returns the peak resident memory of a process in MiB, or NaN if it is unavailable.
func peakMemory(pid int) float64 { return statusMemory(pid, "VmHWM:") }

// residentMemory is like peakMemory for the current resident memory.
func residentMemory(pid int) float64 { return statusMemory(pid, "VmRSS:") }

// statusMemory returns the size that the status file of a process gives after label.
func statusMemory(pid int, label string) float64 {
	data, err := os.ReadFile(processFile(pid, "status"))
	if err != nil {
		return math.NaN()
	}
	for line := range strings.Lines(string(data)) {
		if value, ok := strings.CutPrefix(line, label); ok {
			kb, err := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 64)
			if err == nil {
				return kb / 1024
			}
		}
	}
	return math.NaN()
}

func processFile(pid int, name string) string {
	return filepath.Join("/proc", strconv.Itoa(pid), name)
}

// grewAtMost sets and checks the goal that our server grew by at most limit MiB in every round.
func (t *table) grewAtMost(limit float64) {
	high := t.ours.High()
	t.row.Below(limit, high)
	addNote(&t.row, "the largest growth of the server's peak memory in a round")
	if math.IsNaN(high) {
		unjudged(&t.row, "the system does not report peak memory")
	}
}
