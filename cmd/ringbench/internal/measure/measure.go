package measure

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
)

// A Config specifies what to measure, and for how long.
type Config struct {
	Algorithms []*algo.Algorithm
	Nodes      []int
	Points     []int
	Probes     []int
	Settings   []algo.Setting // overrides Points and Probes if set
	Keys       *keys.Set
	Replicas   int // length of a preference list
	Zones      int // number of zones, assigned to nodes round-robin
	Weights    topology.Weights
	Topology   *topology.Topology // replaces the numbered nodes; see SetTopology
	Groups     []Group
	Passes     int
	Time       time.Duration // per configuration, across all passes
	Patience   time.Duration // how long to repeat passes that were disturbed
	Seed       uint64

	// Slowdown above 1 makes every timed lookup do that much more work. Only
	// the tests of compare set it.
	Slowdown float64

	// Begin, if set, receives the name and step count of each phase, and Step, if
	// set, receives its progress, one call at a time.
	Begin func(what string, steps int64)
	Step  func(steps int64)
}

// SetTopology makes c measure the nodes of t instead of numbered ones.
func (c *Config) SetTopology(t *topology.Topology) {
	c.Topology = t
	c.Nodes = []int{len(t.Nodes)}
	c.Zones = len(zones.Of(t.Nodes))
}

// A Measured holds the results of [Run] or [Clocks].
type Measured struct {
	Rows      []result.Row
	Reference result.Reference
	Skipped   []string // configurations that cannot be built and rows that cannot be timed, with the reasons
}

// A subject is one configuration to measure.
type subject struct {
	config  *Config
	algo    *algo.Algorithm
	setting algo.Setting
	nodes   []hashring.Node
	weights string
}

// row returns a result row for the configuration, without a value.
func (s *subject) row(metric string) result.Row {
	m := describe(metric)
	r := result.Row{
		Algo: s.algo.Name, Nodes: len(s.nodes), Points: s.setting.Points, Probes: s.setting.Probes,
		Weights: s.weights, Metric: metric, Unit: m.Unit, Better: m.Better,
	}
	if CountsReplicas(metric) {
		r.Rule = s.algo.Rule
	}
	return r
}

// title names the configuration in errors.
func (s *subject) title() string { return fmt.Sprintf("%s with %d nodes", s.algo.Name, len(s.nodes)) }

// exact returns a result row with a deterministic value.
func (s *subject) exact(metric string, value float64) result.Row { return exactly(s, metric, value) }

// Run measures every configuration. It returns an error if none can be built, if
// they do not fit in memory, if the clock is too coarse for timings, or if ctx is done.
func Run(ctx context.Context, c Config) (*Measured, error) {
	if err := c.fits(); err != nil {
		return nil, err
	}
	out := &Measured{}
	subjects, err := c.subjects(out)
	if err != nil {
		return nil, err
	}
	if err := c.count(ctx, subjects, out); err != nil {
		return nil, err
	}
	if err := c.time(ctx, subjects, out); err != nil {
		return nil, err
	}
	result.Sort(out.Rows, c.metricOrder())
	return out, nil
}

// subjects returns the configurations that can be built, and adds the others to
// out.Skipped.
func (c *Config) subjects(out *Measured) ([]*subject, error) {
	var all []*subject
	var last error
	for _, n := range c.Nodes {
		nodes, err := c.nodes(n)
		if err != nil {
			return nil, err
		}
		for _, a := range c.Algorithms {
			for _, setting := range c.settings(a) {
				setting.Replicas = c.Replicas
				if err := c.checkSubject(a, nodes, setting); err != nil {
					last = err
					out.Skipped = append(out.Skipped, fmt.Sprintf("skipped %s with %d nodes: %v", a.Name, n, err))
					continue
				}
				all = append(all, &subject{config: c, algo: a, setting: setting, nodes: nodes, weights: c.weightsOf(nodes, a)})
			}
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("nothing to measure: %w", last)
	}
	return all, nil
}

// checkSubject returns the reason why a configuration cannot be measured, or nil.
func (c *Config) checkSubject(a *algo.Algorithm, nodes []hashring.Node, setting algo.Setting) error {
	if !a.Moves && c.wants(Balance) && c.Keys.Len() > keys.MaxRecords {
		return fmt.Errorf("it places each request in turn, and %d requests exceed the limit of %d", c.Keys.Len(), keys.MaxRecords)
	}
	_, err := a.New(nodes, setting)
	return err
}

// nodes returns n nodes with their weights and zones.
func (c *Config) nodes(n int) ([]hashring.Node, error) {
	if c.Topology != nil {
		return slices.Clone(c.Topology.Nodes), nil
	}
	nodes, err := c.Weights.Apply(topology.Numbered(n), c.Seed)
	if err != nil {
		return nil, err
	}
	for i := range nodes {
		if c.Zones > 1 {
			nodes[i].Zone = fmt.Sprintf("zone-%d", i%c.Zones+1)
		}
	}
	return nodes, nil
}

// Clusters returns the zones of each cluster size, or nil if c measures no replicas.
func (c *Config) Clusters() (all []result.Cluster) {
	if !c.wants(Replicas) {
		return nil
	}
	for _, n := range c.Nodes {
		nodes, _ := c.nodes(n) // Run reports the error
		all = append(all, result.Cluster{Nodes: n, Zones: zones.Of(nodes), ZonesUnknown: c.Topology != nil && c.Topology.ZonesUnknown})
	}
	return all
}

// Weighted reports whether any configuration has unequal weights. Only those have
// the metric weight-error.
func (c *Config) Weighted() bool {
	return slices.ContainsFunc(c.Nodes, func(n int) bool {
		nodes, err := c.nodes(n)
		return err != nil || // Run reports the error
			slices.ContainsFunc(c.Algorithms, func(a *algo.Algorithm) bool { return c.weightsOf(nodes, a) != "" })
	})
}

// weightsOf names the weights of a configuration, "" if they are all equal.
func (c *Config) weightsOf(nodes []hashring.Node, a *algo.Algorithm) string {
	switch {
	case uneven(nodes) && c.Topology != nil:
		return result.TopologyWeights
	case uneven(nodes):
		return c.Weights.String()
	case a.Unequal && len(nodes) > 1:
		return "1,2,3"
	default:
		return ""
	}
}

func uneven(nodes []hashring.Node) bool {
	return slices.ContainsFunc(nodes, func(n hashring.Node) bool { return n.Weight != nodes[0].Weight })
}

func (c *Config) wants(g Group) bool { return slices.Contains(c.Groups, g) }

// pace returns the settings that Config shares with ClockConfig.
func (c *Config) pace() *pace {
	return &pace{passes: c.Passes, time: c.Time, patience: c.Patience, seed: c.Seed, onBegin: c.Begin, onStep: c.Step}
}

// top returns the name of the replica lookup metric, such as "top3".
func (c *Config) top() string { return fmt.Sprintf("top%d", c.Replicas) }

func (c *Config) metricOrder() []string {
	var order []string
	for _, m := range Metrics() {
		order = append(order, strings.Replace(m.Name, "topN", c.top(), 1))
	}
	return order
}
