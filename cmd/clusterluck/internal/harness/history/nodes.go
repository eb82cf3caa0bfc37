package history

import "slices"

// checkStatus checks the statuses that nodes report for each other against the injected
// faults.
func (c *checker) checkStatus() {
	for _, e := range c.views {
		for _, node := range c.run.Nodes {
			status := e.T.Status[node]
			if e.T.Ring[node] == 0 || node == e.T.Node {
				continue
			}
			if status != "" && status != "suspect" && c.well(e.from, e.to, e.T.Node, node) {
				c.fail(e.to, NoFalseDown, "%s reports %s as %s, although neither had a fault for %v", e.T.Node, node, status, c.run.Settle)
			}
			if status == "" || status == "suspect" {
				c.checkAlive(e, node)
			}
		}
	}
}

// checkAlive checks a view that does not report a node as down. That is a violation if the
// node has been dead for too long, and the observer has had no fault since.
func (c *checker) checkAlive(e event[*View], node string) {
	i := slices.IndexFunc(c.dead, func(d death) bool {
		return d.node == node && d.from+c.run.Down < e.from && e.to < d.to && c.troubles[e.T.Node].last(e.to) < d.from
	})
	if i >= 0 {
		c.fail(e.to, DeadIsDown, "%s does not report %s as down %.3f s after a %s", e.T.Node, node, (e.from - c.dead[i].from).Seconds(), c.dead[i].kind)
	}
}

// The growth that a node's resource usage may show between calm periods.
const (
	filesMore = 24       // a link or two that are about to be closed, and files of the runtime
	rssMore   = 24 << 20 // the garbage collector releases memory gradually
)

// checkUsage checks each node's resource usage in a calm period against its usage in the
// first one.
func (c *checker) checkUsage() {
	first := make(map[string]*Usage)
	for _, e := range c.usage {
		u, was := e.T, first[e.T.Node]
		if was == nil {
			first[u.Node] = u
			continue
		}
		if u.Files > was.Files+filesMore {
			c.fail(e.to, Bounded, "%s has %d open files, up from %d", u.Node, u.Files, was.Files)
		}
		if u.RSS > was.RSS+rssMore {
			c.fail(e.to, Bounded, "%s uses %.1f MiB, up from %.1f", u.Node, float64(u.RSS)/(1<<20), float64(was.RSS)/(1<<20))
		}
	}
}
