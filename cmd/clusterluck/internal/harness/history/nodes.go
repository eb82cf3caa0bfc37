package history

import "slices"

// checkStatus holds what nodes say of each other against what was done to them.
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

// checkAlive looks at a view that does not say that a node is down. Who looks must have
// been in no trouble since that node died.
func (c *checker) checkAlive(e event[*View], node string) {
	i := slices.IndexFunc(c.dead, func(d death) bool {
		return d.node == node && d.from+c.run.Down < e.from && e.to < d.to && c.troubles[e.T.Node].last(e.to) < d.from
	})
	if i >= 0 {
		c.fail(e.to, DeadIsDown, "%s does not report %s as down %.3f s after a %s", e.T.Node, node, (e.from - c.dead[i].from).Seconds(), c.dead[i].kind)
	}
}

// What a node may have more than it began with, when all is calm.
const (
	filesMore = 24       // a link or two that are about to be closed, and files of the runtime
	rssMore   = 24 << 20 // the collector does not return all at once
)

// checkUsage holds what processes take in a calm against what that node took in the first.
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
