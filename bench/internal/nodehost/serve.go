package nodehost

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/packetloss"
)

// Flag is the first argument of the child process. The second is the name of the system. It is for internal use.
const Flag = "-nodehost"

// meetMax is the timeout of one node's join.
const meetMax = 20 * time.Second

// A process is the state of the child process.
type process struct {
	system  member.System
	net     *packetloss.Net
	book    *book
	nodes   map[int]member.Node
	empty   Memory // memory in use before the first node started
	falls   int    // number of falls already reported
	load    loadMeter
	callers []member.Caller // the nodes that serve calls
}

// Serve is the main function of the child process. It runs nodes of the named system, and executes commands from in until EOF.
func Serve(name string, in io.Reader, out io.Writer) error {
	s, err := member.ByName(name)
	if err != nil {
		return err
	}
	p := &process{system: s, nodes: make(map[int]member.Node)}
	say := json.NewEncoder(out)
	for lines := bufio.NewScanner(in); lines.Scan(); {
		var o Order
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			return err
		}
		a, err := p.obey(o)
		if err != nil {
			a.Err = err.Error()
		}
		if err := say.Encode(a); err != nil {
			return err
		}
	}
	return nil // the nodes end with the process
}

func (p *process) obey(o Order) (a Answer, err error) {
	a.Begun = time.Now().UnixNano()
	if o.Limit == 0 {
		o.Limit = time.Minute
	}
	switch {
	case o.Start > 0:
		a.Addrs, err = p.start(o)
	case p.book == nil:
		err = errors.New("no node was started")
	case o.Meet > 0:
		a.Missed = p.meet(o)
	case o.See > 0:
		a.Ended = p.until(o.Limit, func() (int64, bool) { return p.book.everybody(p.here(), o.See) })
	case o.Miss:
		a.Ended = p.until(o.Limit, func() (int64, bool) { return p.book.agreed(p.here(), o.First, false) })
	case o.Leave:
		err = p.nodes[o.First].Leave(context.Background())
	case o.Abort:
		p.nodes[o.First].Abort()
		delete(p.nodes, o.First)
	case o.Idle > 0:
		a.Usage = p.idle(o.Idle)
	case o.Memory:
		a.Memory = p.memory()
	case o.Casts > 0:
		a.Took, a.Share, err = p.broadcast(o)
	case o.Faults != nil:
		p.net.SetLoss(o.Faults.Loss)
		p.net.Cut(o.Faults.Cut)
	case o.Falls:
		a.Falls = p.fallen()
	case o.Load:
		a.Load = p.load.next()
	case o.Serve:
		err = p.serveCalls()
	case o.Call > 0 || o.CallAny:
		a.Called, err = p.call(o)
	}
	a.Done, a.Nodes, a.Across = time.Now().UnixNano(), len(p.nodes), p.net.Across()
	a.Spent = measure.Process.Now()
	return a, err
}

// here returns the sorted indexes of this process's nodes.
func (p *process) here() []int {
	nodes := make([]int, 0, len(p.nodes))
	for i := range p.nodes {
		nodes = append(nodes, i)
	}
	slices.Sort(nodes)
	return nodes
}

func (p *process) start(o Order) (addrs []string, err error) {
	if p.book == nil {
		p.net, p.book = packetloss.New(o.Rough), newBook(o.Size)
		p.empty = read()
	}
	for i := o.First; i < o.First+o.Start; i++ {
		n, err := p.system.Start(member.Config{
			Index: i, Host: p.net.Host(i), Secret: o.Secret,
			Saw:   func(about int, up bool) { p.book.saw(i, about, up) },
			Heard: func(body []byte) { p.book.heard(int(binary.BigEndian.Uint64(body))) },
		})
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", i, err)
		}
		p.nodes[i] = n
		addrs = append(addrs, n.Addr())
	}
	return addrs, nil
}

// meet makes nodes join through o.Addr, and returns how many failed. If the joins are paced, each retries for up to o.Limit.
func (p *process) meet(o Order) (missed int) {
	errs, limit := make([]error, o.Meet), meetMax
	if o.Gap > 0 {
		limit = o.Limit
	}
	var wait sync.WaitGroup
	for i := range errs {
		wait.Go(func() {
			time.Sleep(time.Duration(o.First+i) * o.Gap)
			ctx, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			for {
				if errs[i] = p.nodes[o.First+i].Meet(ctx, o.Addr); errs[i] == nil || o.Gap == 0 || ctx.Err() != nil {
					return
				}
				time.Sleep(time.Second)
			}
		})
	}
	wait.Wait()
	for _, err := range errs {
		if err != nil {
			missed++
		}
	}
	return missed
}

// until polls look until it reports true, and returns the timestamp that it gave, or 0 after limit.
func (p *process) until(limit time.Duration, look func() (int64, bool)) int64 {
	every := max(2*time.Millisecond, time.Duration(len(p.book.seen))*50*time.Microsecond) // polling can be coarse, since the book has exact times
	for end := time.Now().Add(limit); ; time.Sleep(every) {
		if at, ok := look(); ok {
			return at
		}
		if time.Now().After(end) {
			return 0
		}
	}
}

// idle sleeps for d, and returns the nodes' resource use in that time. It excludes the cost of reading the counters.
func (p *process) idle(d time.Duration) Usage {
	var m runtime.MemStats
	var u Usage
	sent, brief := p.net.Sent()
	runtime.ReadMemStats(&m)
	start, garbage, cpu := time.Now(), m.TotalAlloc, measure.Process.Now()
	time.Sleep(d)
	u.CPU, u.Over = measure.Process.Now()-cpu, time.Since(start)
	runtime.ReadMemStats(&m)
	u.Garbage = m.TotalAlloc - garbage
	u.Sent, u.Brief = p.net.Sent()
	u.Sent, u.Brief = u.Sent-sent, u.Brief-brief
	return u
}

// read returns the process's current memory use.
func read() Memory {
	runtime.GC()
	resident := int64(measure.Resident())
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return Memory{int64(m.HeapAlloc), int64(m.StackInuse), resident, runtime.NumGoroutine()}
}

func (p *process) memory() Memory {
	m := read()
	return Memory{m.Heap - p.empty.Heap, m.Stack - p.empty.Stack, m.Resident - p.empty.Resident, m.Routines - p.empty.Routines}
}

// broadcast sends o.Casts broadcasts from the nodes in rotation, and waits up to o.Limit until all nodes have received them.
func (p *process) broadcast(o Order) (took []int64, share float64, err error) {
	nodes := p.here()
	p.book.mu.Lock()
	first := len(p.book.casts)
	p.book.casts = append(p.book.casts, make([]cast, o.Casts)...)
	p.book.mu.Unlock()
	for i := range o.Casts {
		n := first + i
		p.book.mu.Lock()
		p.book.casts[n].begun = time.Now().UnixNano()
		p.book.mu.Unlock()
		body := binary.BigEndian.AppendUint64(nil, uint64(n))
		if err := p.nodes[nodes[i%len(nodes)]].Broadcast(context.Background(), body); err != nil {
			return nil, 0, err
		}
		time.Sleep(o.Gap)
	}
	p.until(o.Limit, func() (int64, bool) {
		p.book.mu.Lock()
		defer p.book.mu.Unlock()
		return 0, !slices.ContainsFunc(p.book.casts[first:], func(c cast) bool { return c.heard < len(nodes)-1 })
	})
	p.book.mu.Lock()
	defer p.book.mu.Unlock()
	heard := 0
	for _, c := range p.book.casts[first:] {
		heard += c.heard
		if c.heard < len(nodes)-1 {
			took = append(took, 0)
		} else {
			took = append(took, c.last-c.begun)
		}
	}
	return took, float64(heard) / float64(o.Casts*(len(nodes)-1)), nil
}

func (p *process) fallen() []Fall {
	p.book.mu.Lock()
	defer p.book.mu.Unlock()
	fallen := slices.Clone(p.book.falls[p.falls:])
	p.falls = len(p.book.falls)
	return fallen
}
