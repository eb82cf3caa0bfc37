package stage

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
)

// Folder returns the node's data directory, as seen from its host.
func (n *Node) Folder() string { return n.setup.Dir }

// Host returns the host that the node runs on, or nil for this machine's own network.
func (n *Node) Host() *lan.Host { return n.host }

// Usage returns the number of open files of the process, and its RSS in bytes. It returns
// zeros if the system has no /proc, or if the node is not running.
func (n *Node) Usage() (files int, rss uint64) {
	pid := n.PID()
	if pid == 0 {
		return 0, 0
	}
	open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	fields := bytes.Fields(data)
	if err != nil || len(fields) < 2 {
		return len(open), 0
	}
	pages, _ := strconv.ParseUint(string(fields[1]), 10, 64)
	return len(open), pages * uint64(os.Getpagesize())
}
