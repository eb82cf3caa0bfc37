package memory

import (
	"errors"
	"math"
	"runtime"
	"testing"
	"testing/fstest"
)

func system(files map[string]string) fstest.MapFS {
	root := fstest.MapFS{
		"proc/self/status": {Data: []byte("VmSize:\t4 kB\nVmRSS:\t1 kB\nVmData:\t2 kB\n")},
		"proc/self/limits": {Data: []byte("Max data size  unlimited  unlimited  bytes\nMax address space  unlimited  unlimited  bytes\n")},
		"proc/meminfo":     {Data: []byte("MemTotal: 900 kB\nMemAvailable: 90 kB\nSwapFree: 10 kB\n")},
	}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

func TestLowestLimitApplies(t *testing.T) {
	tests := []struct {
		source string
		free   float64
		files  map[string]string
	}{
		{"the system", 102400, nil},
		{"the address space", math.MaxInt, map[string]string{"proc/meminfo": ""}},
		{"ulimit -v", 904, map[string]string{"proc/self/limits": "Max address space  5000  unlimited  bytes"}},
		{"ulimit -v", 0, map[string]string{"proc/self/limits": "Max address space  1  1  bytes"}},
		{"ulimit -d", 2952, map[string]string{"proc/self/limits": "Max data size  5000  6000  bytes"}},
		{"the cgroup limit", 1976, map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "3000\n",
		}},
		{"the cgroup limit", 976, map[string]string{
			"proc/self/cgroup": "5:cpu:/\n4:memory:/docker/x\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "2000\n",
		}},
	}
	for _, tt := range tests {
		if free, source := available(system(tt.files), new(runtime.MemStats)); free != tt.free || source != tt.source {
			t.Errorf("%v: %s leaves %v bytes, want %s and %v", tt.files, source, free, tt.source, tt.free)
		}
	}
}

func TestCheck(t *testing.T) {
	if err := Check(small); err != nil {
		t.Error(err)
	}
	if err := Check(1e30); !errors.Is(err, ErrLimit) {
		t.Errorf("got error %v, want ErrLimit", err)
	}
}

func FuzzAvailable(f *testing.F) {
	f.Add("0::/../a\n4:memory:b", "Max address space 9000 9000", "7")
	f.Fuzz(func(t *testing.T, cgroup, limits, most string) {
		root := system(map[string]string{"proc/self/cgroup": cgroup, "proc/self/limits": limits, "sys/fs/cgroup/memory.max": most})
		if free, _ := available(root, new(runtime.MemStats)); !(free >= 0 && free <= 102400) {
			t.Fatalf("%v bytes are available on a system with 102400", free)
		}
	})
}
