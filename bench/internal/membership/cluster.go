package membership

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	calmMax = 40 * time.Second // for a new cluster to come to rest
	tries   = 4                // to gather a cluster: memberlist may take a minute if it loses the wrong packet
	spare   = 4                // nodes that come later
)

// A cluster is nodes of one system: most in one process, and some that have a
// process of their own each.
type cluster struct {
	system member.System
	secret string
	seed   string // an address to meet
	rough  bool
	limit  time.Duration       // for all to see what happens
	gap    time.Duration       // between two joins; 0 if all nodes join at once
	size   int                 // nodes that were started, those that are gone included
	here   int                 // nodes that are there
	most   *nodehost.Process   // the first nodes
	lone   []*nodehost.Process // each of the others, in order
	first  int                 // index of the first of them
	alone  int64               // bytes of memory that the first nodes took together before they met
}

// An apartError is a cluster whose nodes do not find together, or of which one ends.
type apartError struct {
	system member.System
	err    error
}

func (e *apartError) Error() string { return e.system.Name + ": " + e.err.Error() }

// Unwrap returns the cause.
func (e *apartError) Unwrap() error { return e.err }

// errLate reports nodes that are all there, and too slow.
var errLate = errors.New("did not converge")

// meetMax returns how long all nodes may take to see each other.
func (b *bench) meetMax() time.Duration {
	if b.env.Quick {
		return 4 * time.Second
	}
	return 10 * time.Second
}

// gather starts a cluster and waits until it has come to rest.
func (b *bench) gather(s member.System, many, lone int, rough bool) (*cluster, error) {
	for range tries {
		c, took, err := b.meet(s, many, lone, rough)
		if err != nil {
			return nil, err
		}
		if took > 0 {
			err = c.calm()
		}
		if err != nil {
			c.stop()
			return nil, &apartError{s, err}
		}
		if took > 0 {
			return c, nil
		}
		c.stop()
	}
	return nil, &apartError{s, fmt.Errorf("%d nodes %w within %v, %d times", many+lone, errLate, b.meetMax(), tries)}
}

// pair gathers a cluster of each system.
func (b *bench) pair(many, lone int, rough bool) (pair [2]*cluster, err error) {
	var all []func() error
	for i, s := range member.Systems() {
		all = append(all, func() (err error) {
			pair[i], err = b.gather(s, many, lone, rough)
			return err
		})
	}
	if err = together(all...); err != nil {
		stop(pair[:])
	}
	return pair, err
}

// together runs all at the same time.
func together(all ...func() error) error {
	errs := make([]error, len(all))
	var wait sync.WaitGroup
	for i, f := range all {
		wait.Go(func() { errs[i] = f() })
	}
	wait.Wait()
	return errors.Join(errs...)
}

// meet starts a cluster, and returns how long it took from when all nodes were told
// of the first until all saw each other. It is 0 if not all did in time.
func (b *bench) meet(s member.System, many, lone int, rough bool) (c *cluster, took time.Duration, err error) {
	return form(&cluster{system: s, rough: rough, limit: b.meetMax()}, many, lone)
}

// form is meet for a cluster of which system, limit, and optionally rough and gap are set.
func form(c *cluster, many, lone int) (_ *cluster, took time.Duration, err error) {
	s := c.system
	c.secret, c.first = transport.NewCookie(), many
	defer func() {
		if err != nil {
			c.stop()
			err = &apartError{s, fmt.Errorf("%d nodes: %w", many+lone, err)}
		}
	}()
	if c.most, err = nodehost.Start(s.Name); err != nil {
		return nil, 0, err
	}
	if err = c.start(c.most, many, many+lone+spare); err != nil {
		return nil, 0, err
	}
	a, err := c.most.Do(nodehost.Order{Memory: true})
	if err != nil {
		return nil, 0, err
	}
	c.alone = a.Heap + a.Stack
	for range lone {
		p, err := nodehost.Start(s.Name)
		if err != nil {
			return nil, 0, err
		}
		c.lone = append(c.lone, p)
		if err := c.start(p, 1, many+lone+spare); err != nil {
			return nil, 0, err
		}
	}
	begun := time.Now().UnixNano()
	a, err = c.all(func(p *nodehost.Process, first, nodes int) (nodehost.Answer, error) {
		if first == 0 {
			first, nodes = 1, nodes-1
		}
		return p.Do(nodehost.Order{Meet: nodes, First: first, Addr: c.seed, Limit: c.limit, Gap: c.gap})
	})
	if err != nil {
		return nil, 0, err
	}
	if a.Missed > 0 {
		return c, 0, nil
	}
	if took, err = c.together(begun); err != nil {
		return nil, 0, err
	}
	return c, took, nil
}

func (c *cluster) start(p *nodehost.Process, nodes, size int) error {
	a, err := p.Do(nodehost.Order{Start: nodes, First: c.size, Size: size, Secret: c.secret, Rough: c.rough})
	if err != nil {
		return err
	}
	if c.seed == "" {
		c.seed = a.Addrs[0]
	}
	c.size += nodes
	c.here += nodes
	return nil
}

// all has every process do something at the same time. It returns the answer that
// tells of the last event, or of one that did not happen.
func (c *cluster) all(f func(p *nodehost.Process, first, nodes int) (nodehost.Answer, error)) (nodehost.Answer, error) {
	answers, errs := make([]nodehost.Answer, 1+len(c.lone)), make([]error, 1+len(c.lone))
	var wait sync.WaitGroup
	wait.Go(func() { answers[0], errs[0] = f(c.most, 0, c.first) })
	for i, p := range c.lone {
		if p != nil {
			wait.Go(func() { answers[i+1], errs[i+1] = f(p, c.first+i, 1) })
		}
	}
	wait.Wait()
	last := answers[0]
	for i, a := range answers[1:] {
		if c.lone[i] == nil {
			continue
		}
		missed := last.Missed + a.Missed
		if last.Ended != 0 && (a.Ended == 0 || a.Ended > last.Ended) {
			last = a
		}
		last.Missed = missed
	}
	return last, errors.Join(errs...)
}

// together waits until all nodes see each other, and returns how long after begun
// that was.
func (c *cluster) together(begun int64) (time.Duration, error) {
	a, err := c.all(func(p *nodehost.Process, _, _ int) (nodehost.Answer, error) {
		return p.Do(nodehost.Order{See: c.here - 1, Limit: c.limit})
	})
	return since(begun, a.Ended), err
}

// missed waits until no other node sees one any more.
func (c *cluster) missed(node int, begun int64, limit time.Duration) (time.Duration, error) {
	a, err := c.all(func(p *nodehost.Process, _, _ int) (nodehost.Answer, error) {
		return p.Do(nodehost.Order{Miss: true, First: node, Limit: limit})
	})
	return since(begun, a.Ended), err
}

func since(begun, ended int64) time.Duration {
	if ended == 0 {
		return 0
	}
	return max(time.Duration(ended-begun), 1)
}

// calm waits until the nodes do no more than they do when nothing happens: a new
// cluster may go on opening connections, or spreading what it knows.
func (c *cluster) calm() error {
	const window, share = 250 * time.Millisecond, 0.004 // of a core, a node
	quiet := 0
	for end := time.Now().Add(calmMax); quiet < 2 && time.Now().Before(end); {
		a, err := c.most.Do(nodehost.Order{Idle: window})
		if err != nil {
			return err
		}
		quiet++
		if a.CPU.Seconds() > share*float64(a.Nodes)*a.Over.Seconds() {
			quiet = 0
		}
	}
	return nil
}

// kill ends the process of a lone node, and returns when.
func (c *cluster) kill(i int) (node int, begun int64) {
	p := c.lone[i]
	c.lone[i] = nil
	c.here--
	begun = time.Now().UnixNano()
	p.Kill()
	return c.first + i, begun
}

// stop ends the processes of clusters. Some may be nil.
func stop(all []*cluster) {
	for _, c := range all {
		if c != nil {
			c.stop()
		}
	}
}

func (c *cluster) stop() {
	if c.most != nil {
		c.most.Kill()
	}
	for _, p := range c.lone {
		if p != nil {
			p.Kill()
		}
	}
}
