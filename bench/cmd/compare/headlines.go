package main

import "regexp"

// headlines selects the rows that a table of docs/benchmarks shows in addition to those that we
// lose. Each value is a regular expression for a row's whole name. The other rows go to the
// table's data file. A table that is not listed shows every row.
var headlines = map[string]string{
	"ring": `(owner|top 3), (100|10,000) nodes|(Maglev|compat \w+), 100 nodes|partition table .*|` +
		`memory per node.*|bulk build.*|(add|remove) one node .*`,
	"ring.variants": `batch .*, (100|10,000) nodes|Rendezvous, 100 nodes.*|3 replicas in 3 zones.*`,
	"ring.replicas": `.*, 100 nodes`,

	"clock": `(compare, concurrent|increment own actor|write and merge, one entry new|encode|decode, UnmarshalBinary), (3|100) entries|` +
		`memory of Siblings, written.*`,
	"clock.store":     `store, (one set|16,000 sets) of (3|20) actors, into a zero Clock|store, 16,000 sets of (3|20) actors`,
	"clock.syncthing": `(compare, concurrent|encode|decode, UnmarshalBinary), 3 entries.*`,

	"transport": `local (call|cast)|local call, inline server|call, 1 outstanding, p(50|99)|calls, \d+ outstanding|calls with a seven-field struct|` +
		`one way, \d+ (B|KiB)|call during a 64 MiB transfer, p(50|99)|throughput of that transfer|call (under|with) \d+ [a-z ]+, p99`,
	"transport.keys":    `calls by pool, against .*`,
	"transport.service": `service, \d+ outstanding(, traced)?`,
	"transport.servers": `.* servers, CPU|resident memory of a new server, SetWorkers`,

	"membership": `(join all at once|one node joins|one node leaves, slowest|process killed|unresponsive node), (32|128) nodes|` +
		`.*packet loss|a broadcast reaches all.*|two halves .*s|one member among .*`,
	"membership.idle": `idle: garbage .*, 32 nodes`,

	"replicated":       `(get|set), 200 B, callers 64, boltstore`,
	"replicated.large": `(written for a )?set, pebblestore`,

	"entity": `settle after .*, 128 members: (time|calls)`,

	"durable":          `[^:]*callers \d+|idle statements.*|alarm .*`,
	"durable.reads":    `.*callers \d+`,
	"durable.francis":  `.*callers 64`,
	"durable.heap":     ``, // docs/benchmarks/sizing.md has the figure
	"durable.sql":      `.*callers 64|enqueued message.*`,
	"durable.mysql":    `.*callers \d+`,
	"durable.jobs":     `.*: rate`,
	"durable.requests": `100 kB state, changed: total CPU`,
}

// isHeadline implements report.Report.Headline.
func isHeadline(table, row string) bool {
	rows, listed := headlines[table]
	return !listed || regexp.MustCompile("^(?:"+rows+")$").MatchString(row)
}
