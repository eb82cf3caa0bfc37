// Package member runs single nodes of the systems whose clusters are compared.
//
// A node tells what it sees of others while it sees it: by the delegates of
// memberlist, and by the events of this project. What it is asked to do returns
// when the system says that it is done, which need not be when others know.
package member

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/bench/internal/packetloss"
)

// A Config says who a node is, and whom it tells what.
type Config struct {
	Index  int // names the node
	Host   *packetloss.Host
	Secret string // that all nodes of a cluster share, if they use one
	// Saw is told when the node changes its mind of another: whether that is there, or
	// taken for dead or known to have left, which memberlist does not tell apart. Heard
	// is told of broadcasts of others. Both are called by goroutines of the node.
	Saw   func(about int, up bool)
	Heard func(body []byte)
}

// A Node is a running node.
type Node interface {
	Addr() string
	// Meet joins the cluster of another node.
	Meet(ctx context.Context, addr string) error
	// Leave says farewell. The node goes on running.
	Leave(ctx context.Context) error
	// Broadcast sends 8 bytes to all.
	Broadcast(ctx context.Context, body []byte) error
	// Abort ends the node as the death of its process does: without a word, and with
	// its sockets.
	Abort()
}

// A System is a way to be a member.
type System struct {
	Name string
	Note string
	Ours bool
	// Start starts a node that knows nobody.
	Start func(Config) (Node, error)
}

// Systems returns ours and the rival.
func Systems() []System { return []System{ours(), hashicorp()} }

// ByName returns a system.
func ByName(name string) (System, error) {
	for _, s := range Systems() {
		if s.Name == name {
			return s, nil
		}
	}
	return System{}, fmt.Errorf("no system %q", name)
}

// Name returns the id of a node.
func Name(index int) string { return fmt.Sprintf("node-%05d", index) }

// index returns which node an id names.
func index(name string) (int, bool) {
	digits, ok := strings.CutPrefix(name, "node-")
	i, err := strconv.Atoi(digits)
	return i, ok && err == nil
}
