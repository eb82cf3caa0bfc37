package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	calledMembers = 8
	clientsPerRun = 10 // for each round, because one sample takes only milliseconds
)

// firstCalls measures the time in which a new client calls all members at once. Most of those calls need
// a new link. The nodes run in this process. memberlist has no calls. limit is the goal in ms.
func (b *bench) firstCalls(limit float64) report.Work {
	name := fmt.Sprintf("first calls to %d members", calledMembers)
	run := func() ([]report.Row, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		base := membership.Config{Cookie: transport.NewCookie()}
		for i := range calledMembers {
			config := base
			config.ID, config.Addr = member.Name(i), member.ListenAddr
			node, err := membership.Start(ctx, config)
			if err != nil {
				return nil, err
			}
			defer node.Close()
			if i == 0 {
				base.Join = []string{node.Addr()}
			} else if err := node.WaitConverged(ctx); err != nil {
				return nil, err
			}
		}

		s := new(samples)
		for range clientsPerRun * b.rounds() {
			took, err := callAll(ctx, base)
			if err != nil {
				return nil, err
			}
			s.took(ours, "calls", took)
		}

		r := report.NewRow(name, "ms")
		r.Add("ours", member.Systems()[ours].Note, s.of(ours, "calls"))
		r.Below(limit, float64(r.Peers[0].Value))
		return []report.Row{r}, nil
	}
	return b.work(name, run, fmt.Sprintf("median: ours <= %g ms", limit))
}

// callAll starts a client with the given cookie and seeds, and times its first call of each member.
func callAll(ctx context.Context, config membership.Config) (time.Duration, error) {
	config.Client = true
	client, err := membership.Start(ctx, config)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if err := client.WaitConverged(ctx); err != nil {
		return 0, err
	}

	var calls []func() error
	for _, m := range client.Members() {
		calls = append(calls, func() error {
			_, err := membership.Operator{Kernel: client.Kernel(), Node: m.ID}.State(ctx)
			return err
		})
	}
	if len(calls) != calledMembers {
		return 0, fmt.Errorf("the client lists %d members, want %d", len(calls), calledMembers)
	}

	began := time.Now()
	err = together(calls...)
	return time.Since(began), err
}
