package membership

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/child"
	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/transport"
)

// stubsCommand runs the other members. It speaks the gossip protocol, whose packages this module cannot import.
const stubsCommand = "github.com/clusterluck/clusterluck/membership/internal/stubs"

// largeGoals limit the CPU time of a member of a large cluster. Their unit is the CPU time that a second of calls
// takes in a small one.
type largeGoals struct {
	calls float64 // per second of calls by key
	join  float64 // per join of another member
}

// A largePlan holds the sizes of the benchmark of a large cluster.
type largePlan struct {
	members, joins int
	// warmUp exceeds the idle timeout of a link, so that links close as often as they open.
	warmUp, sample time.Duration
}

// joinGap is the time between two joins.
const joinGap = 20 * time.Millisecond

// large measures one real node among stubs. It has a process of its own, so that its CPU time is known.
func (b *bench) large(g largeGoals) report.Work {
	plan := largePlan{members: 5000, joins: 200, warmUp: 45 * time.Second, sample: 10 * time.Second}
	small := largePlan{members: 50, joins: 1, warmUp: 2 * time.Second, sample: 3 * time.Second}
	if b.env.Quick {
		plan = largePlan{members: 32, joins: 5, warmUp: 100 * time.Millisecond, sample: 100 * time.Millisecond}
		small = plan
		small.members = 8
	}
	base := fmt.Sprintf("calls among %d", small.members)
	name := fmt.Sprintf("one member among %d", plan.members)

	run := func() ([]report.Row, error) {
		if _, err := exec.LookPath("go"); err != nil {
			r := report.NewRow(name, "")
			r.Status, r.Note = report.Skipped, "not measured: building the stubs needs the go command"
			return []report.Row{r}, nil
		}

		reference, _, err := small.run(b.rounds())
		if err != nil {
			return nil, err
		}
		s, links, err := plan.run(b.rounds())
		if err != nil {
			return nil, err
		}

		row := func(suffix, what string, limit float64) report.Row {
			r := report.NewRow(name+": "+suffix, "ms")
			r.Add("ours", "", s.of(ours, what))
			r.AtMost(limit, base, s.median(ours, what), reference.median(ours, "calls"))
			r.Note = fmt.Sprintf("with %d links", links)
			return r
		}
		return []report.Row{row("CPU per second under calls by key", "calls", g.calls), row("CPU for one join", "join", g.join)}, nil
	}
	return b.work(name, run,
		fmt.Sprintf("CPU per second under calls by key: ours/%s <= %gx", base, g.calls),
		fmt.Sprintf("CPU for one join: ours/%s <= %gx", base, g.join))
}

// run starts a cluster, and measures it as [largeCluster.measure] does.
func (p largePlan) run(rounds int) (s *samples, links int, err error) {
	var c largeCluster
	defer c.stop()
	if err := c.start(p.members); err != nil {
		return nil, 0, err
	}
	return c.measure(p, rounds)
}

// A largeCluster is one real node, and a process with all other members.
type largeCluster struct {
	dir   string // holds the program of the stubs
	stubs *child.Child
	node  *nodehost.Process
}

func (c *largeCluster) start(members int) (err error) {
	if c.dir, err = os.MkdirTemp("", "stubs"); err != nil {
		return err
	}
	program := filepath.Join(c.dir, "stubs.exe")
	if out, err := exec.Command("go", "build", "-o", program, stubsCommand).CombinedOutput(); err != nil {
		return fmt.Errorf("building the stubs, which needs a checkout as the working directory: %w: %s", err, out)
	}
	if c.stubs, err = child.Start(exec.Command(program)); err != nil {
		return err
	}

	if c.node, err = nodehost.Start(member.Systems()[ours].Name); err != nil {
		return err
	}
	secret := transport.NewCookie()
	started, err := c.node.Do(nodehost.Order{Start: 1, Size: 1, Secret: secret})
	if err != nil {
		return err
	}
	if _, err := c.node.Do(nodehost.Order{Serve: true}); err != nil {
		return err
	}

	const batch = 100
	if err := c.order("meet %s %s", started.Addrs[0], secret); err != nil {
		return err
	}
	return c.order("add %d %d 0", members-2, batch)
}

func (c *largeCluster) stop() {
	if c.node != nil {
		c.node.Kill()
	}
	if c.stubs != nil {
		c.stubs.Kill()
	}
	if c.dir != "" {
		os.RemoveAll(c.dir)
	}
}

// order sends an order to the stubs, and waits until they have executed it.
func (c *largeCluster) order(format string, args ...any) error {
	answer, err := c.stubs.Ask(fmt.Sprintf(format, args...), 5*time.Minute)
	if err == nil && answer != "ok" {
		err = errors.New(answer)
	}
	if err != nil {
		return fmt.Errorf("stubs: %w", err)
	}
	return nil
}

// measure returns the node's CPU time per second of calls and per join, and its links under the calls.
func (c *largeCluster) measure(plan largePlan, rounds int) (s *samples, links int, err error) {
	s = new(samples)
	if _, _, err := c.exchangeCalls(plan.warmUp); err != nil {
		return nil, 0, err
	}
	for range rounds {
		var perSecond time.Duration
		if perSecond, links, err = c.exchangeCalls(plan.sample); err != nil {
			return nil, 0, err
		}
		s.took(ours, "calls", perSecond)
	}

	// The links of the calls expire meanwhile. That cost is sampled before and after the joins.
	lasts := time.Duration(plan.joins) * joinGap
	idle := func() error { time.Sleep(lasts / 2); return nil }
	join := func() error { return c.order("add %d 1 %d", plan.joins, joinGap) }
	var cpu, took [3]time.Duration
	for i, phase := range []func() error{idle, join, idle} {
		if cpu[i], took[i], err = c.cpuDuring(phase); err != nil {
			return nil, 0, err
		}
	}
	background := float64(cpu[0]+cpu[2]) / float64(took[0]+took[2]) * float64(took[1])
	s.add(ours, "join", max(float64(cpu[1])-background, 0)/float64(plan.joins))
	return s, links, nil
}

// exchangeCalls makes the node and the stubs call each other for d, at the same rate in both directions.
// It returns the node's CPU time per second, and its links.
func (c *largeCluster) exchangeCalls(d time.Duration) (perSecond time.Duration, links int, err error) {
	var own nodehost.Answer
	callOut := func() (err error) {
		own, err = c.node.Do(nodehost.Order{CallAny: true, Gap: callGap, Limit: d})
		return err
	}
	callIn := func() error { return c.order("call %d %d", d, callGap) }

	cpu, took, err := c.cpuDuring(func() error { return together(callOut, callIn) })
	if err != nil {
		return 0, 0, err
	}
	if own.Failed > 0 {
		return 0, 0, fmt.Errorf("%d calls to the stubs failed", own.Failed)
	}
	return time.Duration(float64(cpu) / took.Seconds()), own.Links, nil
}

// cpuDuring returns the CPU time that the node uses while f runs, and the duration of f.
func (c *largeCluster) cpuDuring(f func() error) (cpu, took time.Duration, err error) {
	before, err := c.node.Do(nodehost.Order{})
	if err != nil {
		return 0, 0, err
	}
	if err := f(); err != nil {
		return 0, 0, err
	}
	after, err := c.node.Do(nodehost.Order{})
	return after.Spent - before.Spent, time.Duration(after.Done - before.Done), err
}
