package replicated

import (
	"math"
	"time"

	"github.com/prometheus/procfs"
)

// maxQuietWait limits the wait for a cluster's background work.
const maxQuietWait = 2 * time.Second

// A usage is what the processes of a cluster have consumed. Its fields are NaN on systems other than Linux.
type usage struct {
	cpu     float64 // seconds
	written float64 // bytes sent to the disk
}

func (c *cluster) usage() (u usage) {
	unknown := usage{math.NaN(), math.NaN()}
	for _, child := range c.processes {
		p, err := procfs.NewProc(child.PID())
		if err != nil {
			return unknown
		}
		stat, statErr := p.Stat()
		io, ioErr := p.IO()
		if statErr != nil || ioErr != nil {
			return unknown
		}
		u.cpu += stat.CPUTime()
		u.written += float64(io.WriteBytes)
	}
	return u
}

// quiet waits for the background work that follows a load. It counts toward the cluster's writes, and must not
// slow the next contender.
func (c *cluster) quiet() usage {
	const interval, busy = 50 * time.Millisecond, 0.015 // more than one tick of the CPU clock
	last := c.usage()
	for start := time.Now(); time.Since(start) < maxQuietWait; {
		time.Sleep(interval)
		now := c.usage()
		if !(now.cpu-last.cpu > busy) {
			return now
		}
		last = now
	}
	return last
}
