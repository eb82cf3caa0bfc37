package replicated

import (
	"encoding/json"
	"errors"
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
	replyMax = time.Minute
)

// A cluster is the processes of one contender.
type cluster struct {
	contender string
	dir       string
	processes []*child.Child
}

func startCluster(contender string) (*cluster, error) {
	dir, err := os.MkdirTemp("", "compare-replicated-")
	if err != nil {
		return nil, err
	}
	c := &cluster{contender: contender, dir: dir}
	if err := c.start(); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *cluster) start() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	var addrs []string
	for i := range members {
		p, err := child.Start(exec.Command(self, Flag))
		if err != nil {
			return err
		}
		c.processes = append(c.processes, p)
		r, err := ask(p, order{Open: &setup{c.contender, i, filepath.Join(c.dir, strconv.Itoa(i))}})
		if err != nil {
			return err
		}
		addrs = append(addrs, r.Addr)
	}

	// A member of etcd is ready only once the others have joined.
	for _, o := range []order{{Join: addrs}, {Await: true}} {
		for _, p := range c.processes {
			if _, err := ask(p, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// rate runs a load in each member in turn, and returns the median of the requests per second. The members
// of etcd differ, because one is the leader.
func (c *cluster) rate(l load) (float64, error) {
	var rates measure.Series
	for _, p := range c.processes {
		r, err := ask(p, order{Load: &l})
		if err != nil {
			return 0, err
		}
		rates.Samples = append(rates.Samples, r.Rate)
	}
	return rates.Median(), nil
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
