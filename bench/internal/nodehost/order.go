// Package nodehost runs many nodes of one system in a process of their own.
//
// The process is the same program, started with [Flag]. It is given orders in
// lines of JSON and ends with its standard input. All times are nanoseconds since
// 1970, by the one clock of the machine, so that what processes saw can be put
// together.
package nodehost

import "time"

// An Order is a line to the process: what is to be done, and to whom. Exactly one
// of Start, Meet, See, Miss, Leave, Abort, Idle, Memory, Casts, Faults and Falls
// says what to do; the other fields go with it.
type Order struct {
	Start  int           `json:"start,omitempty"`  // nodes, from First on
	First  int           `json:"first,omitempty"`  // the first of the nodes that it is about
	Size   int           `json:"size,omitempty"`   // of Start: how many nodes all processes will have at most
	Secret string        `json:"secret,omitempty"` // of Start
	Rough  bool          `json:"rough,omitempty"`  // of Start: the network will lose something
	Meet   int           `json:"meet,omitempty"`   // nodes that meet the one at Addr, node i after i times Gap
	Addr   string        `json:"addr,omitempty"`   // of Meet
	See    int           `json:"see,omitempty"`    // wait until each node here sees so many others
	Miss   bool          `json:"miss,omitempty"`   // wait until no other node here sees First
	Leave  bool          `json:"leave,omitempty"`  // First leaves
	Abort  bool          `json:"abort,omitempty"`  // First ends, as a process that is killed
	Limit  time.Duration `json:"limit,omitempty"`  // of what waits
	Idle   time.Duration `json:"idle,omitempty"`   // do nothing, and say what that took
	Memory bool          `json:"memory,omitempty"` // say what the nodes have
	Casts  int           `json:"casts,omitempty"`  // broadcast so many messages, and wait for Limit
	Gap    time.Duration `json:"gap,omitempty"`    // of Casts and Meet: between two
	Faults *Faults       `json:"faults,omitempty"` // replace the network's faults
	Falls  bool          `json:"falls,omitempty"`  // say who was taken for dead since Falls were last asked for
}

// Faults describes the packet loss and the partition to inject.
type Faults struct {
	Loss float64 `json:"loss,omitempty"` // of packets and segments
	Cut  bool    `json:"cut,omitempty"`  // between nodes of odd and of even index
}

// An Answer is the line that comes back. Only what the order asks for is set.
type Answer struct {
	Err   string   `json:"err,omitempty"`
	Addrs []string `json:"addrs,omitempty"` // of Start
	Begun int64    `json:"begun,omitempty"` // when what was ordered began
	Ended int64    `json:"ended,omitempty"` // when the last node saw it; 0 if one did not
	Done  int64    `json:"done,omitempty"`  // when the calls of the nodes returned
	Nodes int      `json:"nodes,omitempty"` // how many run here
	// Spent is the CPU time of the process since it started.
	Spent time.Duration `json:"spent,omitempty"`
	// Missed is how many of the nodes that were to meet one did not.
	Missed int `json:"missed,omitempty"`
	Usage
	Memory
	Took  []int64 `json:"took,omitempty"`  // of each broadcast until the last node had it, in ns; 0 if one had not
	Share float64 `json:"share,omitempty"` // of all that were to get broadcasts
	Falls []Fall  `json:"falls,omitempty"`
	// Across is when the first connection across a cut was opened after it.
	Across int64 `json:"across,omitempty"`
}

// Usage is what all nodes of a process took together.
type Usage struct {
	CPU     time.Duration `json:"cpu,omitempty"`
	Garbage uint64        `json:"garbage,omitempty"` // bytes that were allocated
	Sent    int64         `json:"sent,omitempty"`    // bytes, without headers of packets and segments
	Brief   int64         `json:"brief,omitempty"`   // of these, on connections that were opened for it
	Over    time.Duration `json:"over,omitempty"`
}

// Memory is what all nodes of a process have together, in bytes, but for what the
// process had before them.
type Memory struct {
	Heap     int64 `json:"heap,omitempty"` // live objects
	Stack    int64 `json:"stack,omitempty"`
	Resident int64 `json:"resident,omitempty"`
	Routines int   `json:"routines,omitempty"`
}
