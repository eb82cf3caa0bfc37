// Package memory refuses work that would not fit in the memory available to the
// process. Go cannot recover from a failed allocation, so commands estimate
// their needs first.
//
// On Linux the limit is the lowest of the resource limits (ulimit -v and -d),
// the cgroup limits, and free memory plus swap. Elsewhere it is the size of the
// address space. All functions are safe for concurrent use.
package memory

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
)

// ErrLimit reports work that needs more memory than is available.
var ErrLimit = errors.New("not enough memory")

// small is the size in bytes below which [Check] does not look up the limits.
const small = 32 << 20

// Check returns an error wrapping [ErrLimit] if the process cannot allocate
// another need bytes. The size is a float so that estimates cannot overflow.
//
// Check also lowers the runtime's soft limit to the available memory, so that
// garbage is collected before the hard limit is reached.
func Check(need float64) error {
	if need < small {
		return nil
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	free, source := available(os.DirFS("/"), &m)
	free *= 0.9 // for the runtime's own structures and fragmentation
	if need > free {
		return fmt.Errorf("%w: needs about %.0f MiB, but %s leaves %.0f MiB", ErrLimit, need/(1<<20), source, free/(1<<20))
	}
	debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), int64(free)+int64(m.HeapInuse)))
	return nil
}

// available returns the number of bytes that the heap can grow by, and the
// limit that determines it. Root is the root of the file system.
func available(root fs.FS, m *runtime.MemStats) (free float64, source string) {
	free, source = math.MaxInt, "the address space"
	// A missing or unlimited value is NaN, which never compares as lower.
	lower := func(bytes float64, name string) {
		if bytes < free {
			free, source = max(bytes, 0), name
		}
	}
	read := func(name string) string {
		data, _ := fs.ReadFile(root, name) // a missing file sets no limit
		return string(data)
	}
	limits, status, system := read("proc/self/limits"), read("proc/self/status"), read("proc/meminfo")
	mapped, resident := float64(m.HeapIdle), float64(m.HeapIdle-m.HeapReleased) // unused, so reusable
	lower(number(limits, "Max address space")-1024*number(status, "VmSize:")+mapped, "ulimit -v")
	lower(number(limits, "Max data size")-1024*number(status, "VmData:")+mapped, "ulimit -d")
	lower(1024*(number(system, "MemAvailable:")+number(system, "SwapFree:"))+resident, "the system")
	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		mount, file := "sys/fs/cgroup", "memory.max"
		if strings.Contains(controllers, "memory") { // cgroup v1
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if controllers != "" {
			continue
		}
		// Every ancestor's limit applies, and a container sees its own at the mount point.
		for group = path.Join("/", group); ; group = path.Dir(group) {
			lower(number(read(path.Join(mount, group, file)), "")-1024*number(status, "VmRSS:")+resident, "the cgroup limit")
			if group == "/" {
				break
			}
		}
	}
	return free, source
}

// number returns the number that follows label in text, or NaN.
func number(text, label string) float64 {
	if _, rest, ok := strings.Cut(text, label); ok {
		for field := range strings.FieldsSeq(rest) {
			if n, err := strconv.ParseUint(field, 10, 64); err == nil {
				return float64(n)
			}
			break
		}
	}
	return math.NaN()
}
