package nodehost

import (
	"fmt"
	"os"
)

// resident returns the resident set size of this process in bytes, or 0 if it is unavailable.
func resident() int64 {
	data, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, pages int64
	if _, err := fmt.Sscan(string(data), &size, &pages); err != nil {
		return 0
	}
	return pages * int64(os.Getpagesize())
}
