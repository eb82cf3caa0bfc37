package nodehost

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
)

// Called is the result of the calls by key of a process's nodes.
type Called struct {
	Dialed int64 `json:"dialed,omitempty"` // calls that found no link to their key's owner
	Failed int64 `json:"failed,omitempty"` // calls that returned an error
	Links  int   `json:"links,omitempty"`  // open links after the last call
}

func (p *process) serveCalls() error {
	for _, n := range p.nodes {
		c, ok := n.(member.Caller)
		if !ok {
			return fmt.Errorf("%s has no calls by key", p.system.Name)
		}
		if err := c.ServeCalls(); err != nil {
			return err
		}
		p.callers = append(p.callers, c)
	}
	return nil
}

// call makes calls at a fixed rate, each from a random local node to a key of a random target.
func (p *process) call(o Order) (Called, error) {
	if len(p.callers) == 0 {
		return Called{}, errors.New("no node serves calls")
	}
	keys := make([]string, o.Call)
	for i := range keys {
		var err error
		if keys[i], err = p.callers[0].KeyOf(o.First + i); err != nil {
			return Called{}, err
		}
	}

	nextKey := func() string { return keys[rand.N(len(keys))] }
	if o.CallAny {
		nextKey = func() string { return strconv.Itoa(rand.Int()) }
	}

	var dialed, failed atomic.Int64
	var calls sync.WaitGroup
	start := time.Now()
	for at := time.Duration(0); at < o.Limit; at += o.Gap {
		time.Sleep(at - time.Since(start))
		calls.Go(func() {
			linked, err := p.callers[rand.N(len(p.callers))].CallKey(nextKey())
			if !linked {
				dialed.Add(1)
			}
			if err != nil {
				failed.Add(1)
			}
		})
	}
	calls.Wait()

	result := Called{Dialed: dialed.Load(), Failed: failed.Load()}
	for _, c := range p.callers {
		result.Links += c.Links()
	}
	return result, nil
}
