package replicated

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/child"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
)

const (
	members  = 3
	replyMax = 3 * time.Minute
)

// A cluster is the processes of one contender.
type cluster struct {
	contender string
	dir       string
	processes []*child.Child
	addrs     []string
}

// clusters holds a cluster for each contender.
type clusters []*cluster

func startClusters() (all clusters, err error) {
	for _, contender := range contenders {
		c := &cluster{contender: contender}
		all = append(all, c)
		if err := c.start(); err != nil {
			all.close()
			return nil, fmt.Errorf("%s: %w", contender, err)
		}
	}
	return all, nil
}

func (all clusters) close() {
	for _, c := range all {
		c.close()
	}
}

func (c *cluster) start() (err error) {
	if c.dir, err = os.MkdirTemp("", "compare-replicated-"); err != nil {
		return err
	}
	for range members {
		if err := c.addProcess(); err != nil {
			return err
		}
	}
	return c.join(c.processes)
}

// addProcess starts a member that has yet to join.
func (c *cluster) addProcess() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	p, err := child.Start(exec.Command(self, Flag))
	if err != nil {
		return err
	}

	index := len(c.processes)
	c.processes = append(c.processes, p)
	r, err := ask(p, order{Open: &setup{c.contender, index, filepath.Join(c.dir, strconv.Itoa(index))}})
	c.addrs = append(c.addrs, r.Addr)
	return err
}

// join returns once the given members serve. A member of etcd is ready only once the others have joined.
func (c *cluster) join(processes []*child.Child) error {
	for _, o := range []order{{Join: c.addrs}, {Await: true}} {
		for _, p := range processes {
			if _, err := ask(p, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxGrowTime limits the wait for a new member. That of etcd sometimes stays busy for minutes.
const maxGrowTime = 20 * time.Second

var errStillGrowing = errors.New("the new member is not ready")

// grow adds a member, and returns the time from its join until it has its keys.
func (c *cluster) grow() (time.Duration, error) {
	index := len(c.processes)
	if err := c.addProcess(); err != nil {
		return 0, err
	}
	if _, err := ask(c.processes[0], order{Admit: c.addrs[index]}); err != nil {
		return 0, err
	}

	start := time.Now()
	joined := make(chan error, 1)
	go func() { joined <- c.join(c.processes[index:]) }()
	select {
	case err := <-joined:
		return time.Since(start), err
	case <-time.After(maxGrowTime):
		return 0, errStillGrowing
	}
}

// run runs a load in one member.
func (c *cluster) run(member int, l load) (sample, error) {
	r, err := ask(c.processes[member], order{Load: &l})
	return sample{float64(r.Ops) / r.Elapsed.Seconds(), r.Ops}, err
}

// runInEach runs a load in each member in turn, and returns the median rate. The members of etcd differ,
// because one is the leader.
func (c *cluster) runInEach(l load) (sample, error) {
	var rates measure.Series
	var ops int64
	for member := range c.processes {
		s, err := c.run(member, l)
		if err != nil {
			return sample{}, err
		}
		rates.Samples = append(rates.Samples, s.rate)
		ops += s.ops
	}
	return sample{rates.Median(), ops}, nil
}

func (c *cluster) close() {
	for _, p := range c.processes {
		p.Kill()
	}
	os.RemoveAll(c.dir)
}

func ask(p *child.Child, o order) (r reply, err error) {
	line, err := json.Marshal(o)
	if err != nil {
		return r, err
	}
	answer, err := p.Ask(string(line), replyMax)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal([]byte(answer), &r); err != nil {
		return r, err
	}
	if r.Error != "" {
		return r, errors.New(r.Error)
	}
	return r, nil
}
