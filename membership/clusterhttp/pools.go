package clusterhttp

import (
	"maps"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
)

// A pool is an element of state.Pools.
type pool struct {
	Name    string       `json:"name"`
	Members []poolMember `json:"members"`           // the live ones, sorted by ID
	Drained []string     `json:"drained,omitempty"` // the nodes that an operator's drain keeps out

	down    []string // the nodes that were in it when they failed or stopped
	failing []string // the nodes whose requests have failed, because it is empty
}

// A poolMember is a member of a pool with its fraction of the pool's keys.
type poolMember struct {
	ID    string  `json:"id"`
	Share float64 `json:"share"`
}

// listPools returns the pools that the members' metadata or their reports mention, sorted by name. It leaves the
// members' shares zero; see [poolRings.addShares].
func listPools(members []membership.Member, reports []memberReport) []pool {
	byName := make(map[string]*pool)
	named := func(name string) *pool {
		if byName[name] == nil {
			byName[name] = &pool{Name: name, Members: []poolMember{}}
		}
		return byName[name]
	}

	// The members' metadata shows who is in each pool. Only the reports show drains and failed requests.
	for _, m := range members {
		for _, name := range hostmeta.Pools(m.Meta) {
			if p := named(name); running(m) {
				p.Members = append(p.Members, poolMember{ID: m.ID})
			} else {
				p.down = append(p.down, m.ID)
			}
		}
	}
	for _, r := range reports {
		for _, name := range r.Pools.Drained {
			// The report may be outdated: the node may have resumed since, and be in the pool again.
			if p := named(name); !p.has(r.Node) {
				p.Drained = append(p.Drained, r.Node)
			}
		}
		for _, name := range r.Pools.Failing {
			p := named(name)
			p.failing = append(p.failing, r.Node)
		}
	}

	pools := []pool{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		pools = append(pools, *byName[name])
	}
	return pools
}

func (p *pool) has(id string) bool {
	return slices.ContainsFunc(p.Members, func(m poolMember) bool { return m.ID == id })
}

// poolRings caches the shares of each pool. It is safe for concurrent use.
type poolRings struct {
	mu     sync.Mutex
	byName map[string]*ringCache
}

// addShares fills in the shares of the pools, and forgets all other pools.
func (r *poolRings) addShares(c *membership.Cluster, pools []pool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := make(map[string]*ringCache)
	for _, p := range pools {
		cache := r.byName[p.Name]
		if cache == nil {
			cache = new(ringCache)
		}
		kept[p.Name] = cache

		shares := cache.shares(c.Pool(p.Name).Ring())
		for i, m := range p.Members {
			p.Members[i].Share = shares[m.ID]
		}
	}
	r.byName = kept
}

// checkPools reports the pools that are empty.
func (d *diagnosis) checkPools(pools []pool) {
	var empty []string
	for _, p := range pools {
		if len(p.Members) > 0 {
			continue
		}
		empty = append(empty, p.Name)
		text := "Pool " + safeLine(p.Name) + " has no live member"
		if len(p.failing) > 0 {
			text += ", and requests from " + list(p.failing) + " fail"
		}
		text += ": " + p.remedy()
		d.problems = append(d.problems, Problem{Type: "empty-pool", Severity: critical, Nodes: p.failing, Text: text})
	}
	if len(empty) > 0 {
		d.sentences = append(d.sentences, "The "+namesPhrase("pool", empty).does("has", "have")+" no live member.")
	}
}

// remedy returns the advice for a pool that is empty.
func (p *pool) remedy() string {
	switch {
	case len(p.Drained) > 0:
		return "start another worker, or run " + commandFor("drain --undo", p.Drained)
	case len(p.down) > 0:
		return "restart " + list(p.down) + ", or start another worker"
	}
	return "start a worker, or correct the pool's name"
}

// checkServers reports the servers that are not running on the members of pools.
func (d *diagnosis) checkServers(reports []memberReport) {
	dead, crashed := make(map[string][]string), make(map[string][]string)
	for _, r := range reports {
		for _, name := range r.Pools.DeadServers {
			dead[name] = append(dead[name], r.Node)
		}
		for _, name := range r.Pools.CrashedServers {
			crashed[name] = append(crashed[name], r.Node)
		}
	}

	d.addServers("dead-server", critical, dead, " has crashed or is not running, so its share of a pool's requests fails: restart the process", "drain")
	d.addServers("crashed-server", notice, crashed, " has crashed and was not restarted; it has no requests now, but restart the process before it gets some", "")
	d.addServerSentence(dead, "not running")
}

// checkOverload reports the servers that are overloaded with calls or with casts.
func (d *diagnosis) checkOverload(reports []memberReport) {
	calls, casts, either := make(map[string][]string), make(map[string][]string), make(map[string][]string)
	for _, r := range reports {
		for _, name := range r.Pools.Overloaded {
			calls[name] = append(calls[name], r.Node)
			either[name] = append(either[name], r.Node)
		}
		for _, name := range r.Pools.Backlogged {
			casts[name] = append(casts[name], r.Node)
			either[name] = append(either[name], r.Node)
		}
	}

	d.addServers("overload", warning, calls, " is overloaded, and its calls are refused or time out: add members, reduce the load, or speed up the handler; give Async functions a bound with SetMaxAsync", "")
	d.addServers("overload", warning, casts, " is overloaded, and has more casts than a stop could finish: add members, or slow down their producers", "")
	d.addServerSentence(either, "overloaded")
}

// addServers adds a problem for each server in nodes, which lists the nodes on which it has that problem. The
// command with the given verb, if any, is an alternative to the advice in detail.
func (d *diagnosis) addServers(problem, severity string, nodes map[string][]string, detail, verb string) {
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		text := "Server " + safeLine(name) + " on " + list(nodes[name]) + detail
		if verb != "" {
			text += ", or run " + commandFor(verb, nodes[name])
		}
		d.problems = append(d.problems, Problem{Type: problem, Severity: severity, Nodes: nodes[name], Text: text})
	}
}

// addServerSentence adds a sentence about the servers in nodes to the headline, if there are any.
func (d *diagnosis) addServerSentence(nodes map[string][]string, predicate string) {
	if len(nodes) == 0 {
		return
	}
	all := slices.Concat(slices.Collect(maps.Values(nodes))...)
	slices.Sort(all)
	servers := namesPhrase("server", slices.Sorted(maps.Keys(nodes)))
	d.sentences = append(d.sentences, "The "+servers.does("is", "are")+" "+predicate+" on "+d.subject(slices.Compact(all)).name+".")
}

// poolOwners returns the owner of a key in each pool of the given members.
func (h *Handler) poolOwners(members []membership.Member, key string) map[string]string {
	owners := make(map[string]string)
	for _, p := range listPools(members, nil) {
		if id, ok := h.cluster.Pool(p.Name).Ring().Owner(key); ok {
			owners[p.Name] = id
		}
	}
	return owners
}
