// Package nodehost runs many nodes of one system in a child process.
//
// The child is the same program, started with [Flag]. It reads one JSON command per line, and exits when its standard input is
// closed. All timestamps are Unix nanoseconds from the machine's clock, so observations from different processes are comparable.
package nodehost

import "time"

// An Order is a command to the child process. At most one of Start, Meet, See, Miss, Leave, Abort, Idle, Memory, Casts, Faults,
// Falls, Load, Serve, Call and CallAny selects the action, and the other fields are its arguments.
type Order struct {
	Start  int           `json:"start,omitempty"`  // start this many nodes, from index First
	First  int           `json:"first,omitempty"`  // index of the first node that the command applies to
	Size   int           `json:"size,omitempty"`   // for Start: the maximum number of nodes in all processes
	Secret string        `json:"secret,omitempty"` // for Start: the cluster secret
	Rough  bool          `json:"rough,omitempty"`  // for Start: enable fault injection
	Meet   int           `json:"meet,omitempty"`   // join this many nodes through Addr; node i waits i times Gap
	Addr   string        `json:"addr,omitempty"`   // for Meet: the seed address
	See    int           `json:"see,omitempty"`    // wait until each local node sees this many others
	Miss   bool          `json:"miss,omitempty"`   // wait until every other local node considers First down
	Leave  bool          `json:"leave,omitempty"`  // make node First leave gracefully
	Abort  bool          `json:"abort,omitempty"`  // crash node First
	Limit  time.Duration `json:"limit,omitempty"`  // timeout of a command that waits
	Idle   time.Duration `json:"idle,omitempty"`   // sleep this long, and report the resource use
	Memory bool          `json:"memory,omitempty"` // report the nodes' memory
	Casts  int           `json:"casts,omitempty"`  // broadcast this many messages, and wait up to Limit
	Gap    time.Duration `json:"gap,omitempty"`    // for Casts, Call and Meet: the interval between two
	Faults *Faults       `json:"faults,omitempty"` // replace the network's faults
	Falls  bool          `json:"falls,omitempty"`  // report the nodes seen going down since the last such command
	Load   bool          `json:"load,omitempty"`   // report the load since the last such command
	Serve  bool          `json:"serve,omitempty"`  // make the nodes answer calls by key
	Call   int           `json:"call,omitempty"`   // until Limit, call keys of this many nodes, from index First

	CallAny bool `json:"callAny,omitempty"` // like Call, but with keys of any member
}

// Faults describes the packet loss and the partition to inject.
type Faults struct {
	Loss float64 `json:"loss,omitempty"` // probability of losing a datagram or segment
	Cut  bool    `json:"cut,omitempty"`  // partition the odd nodes from the even ones
}

// An Answer is the reply to an Order. Results that the order did not ask for are zero.
type Answer struct {
	Err   string   `json:"err,omitempty"`
	Addrs []string `json:"addrs,omitempty"` // for Start: the new nodes' addresses
	Begun int64    `json:"begun,omitempty"` // when the command started
	Ended int64    `json:"ended,omitempty"` // when the last node observed the awaited change; 0 on timeout
	Done  int64    `json:"done,omitempty"`  // when the command finished
	Nodes int      `json:"nodes,omitempty"` // number of nodes running in the process
	// Spent is the CPU time of the process since it started.
	Spent time.Duration `json:"spent,omitempty"`
	// Missed is the number of nodes whose join failed.
	Missed int `json:"missed,omitempty"`
	Usage
	Memory
	Load
	Called
	Took  []int64 `json:"took,omitempty"`  // nanoseconds for each broadcast to reach all nodes; 0 if it did not
	Share float64 `json:"share,omitempty"` // fraction of the expected deliveries that happened
	Falls []Fall  `json:"falls,omitempty"`
	// Across is the time of the first connection between the two sides after a partition healed.
	Across int64 `json:"across,omitempty"`
}

// Usage is the total resource use of all nodes in a process, over an interval.
type Usage struct {
	CPU     time.Duration `json:"cpu,omitempty"`
	Garbage uint64        `json:"garbage,omitempty"` // bytes that were allocated
	Sent    int64         `json:"sent,omitempty"`    // payload bytes, without IP, TCP and UDP headers
	Brief   int64         `json:"brief,omitempty"`   // the part of Sent on short-lived connections
	Over    time.Duration `json:"over,omitempty"`
}

// Memory is the total memory of all nodes in a process, in bytes. It excludes the memory that the process used before they
// started.
type Memory struct {
	Heap     int64 `json:"heap,omitempty"` // live objects
	Stack    int64 `json:"stack,omitempty"`
	Resident int64 `json:"resident,omitempty"`
	Routines int   `json:"routines,omitempty"`
}
