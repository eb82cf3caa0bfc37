package stage

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
)

// Folder returns where the node has its disk, as it and its host see it.
func (n *Node) Folder() string { return n.setup.Dir }

// Host returns where the node runs, nil if that is this machine as it is.
func (n *Node) Host() *lan.Host { return n.host }

// Usage returns how many files the process has open, and its memory in bytes; 0 where the
// system does not tell, or while there is no process.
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
