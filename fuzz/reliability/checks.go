package main

// A check is a command that exits 0 only if every case passed. [counts.read]
// extracts the number of cases from its output.
type check struct {
	name    string
	what    string // the claim that it supports
	command string // run by bash in the repository's root
	shown   string // the counts that the page shows, separated by commas; empty means all
	needs   string // text that the output must contain for the run to count
}

var checks = []check{
	{name: "simulation", what: "Simulated clusters keep their invariants under crashes, disk loss and partitions",
		command: "go run ./membership/internal/sim/cmd -n 48000 -for 3h -json /dev/stdout",
		shown:   "first seed, seeds, node hours, messages sent, crashes, restarts, partitions, one way cuts, full disks, duplicate processes, operations, violations"},
	{name: "search", what: "No explored interleaving of a three-node model violates the membership rules",
		command: "go test -count=1 -v -timeout 3h -run RulesHold ./membership/internal/modelcheck -long"},
	{name: "nodes", what: "In-process clusters converge after faults, and keep every confirmed change",
		command: "go test -count=1 -v -timeout 3h -run TestSeeds ./membership -long"},
	{name: "messages", what: "No message is silently lost, duplicated or reordered under packet loss, disconnects and corruption",
		command: "go test -count=1 -v -timeout 3h -run TestSeeds ./transport -long"},
	{name: "processes", what: "Real processes keep their invariants while they are killed, paused, partitioned and starved",
		command: "go run ./cmd/clusterluck chaos --for 30m -o json", shown: "faults, kills, acknowledged, unanswered, refused, violations",
		needs: "nodes on network namespaces"}, // without root they are on loopback
	{name: "soak", what: "Killing nodes loses no acknowledged write, and memory use does not grow",
		command: "go run ./cmd/clusterluck soak --for 1h -o json", shown: "kills, acknowledged, unanswered, refused, wrong, lost, invented, memory early, memory late"},
	{name: "entity-model", what: "No interleaving of a three-host model of the handoff rules duplicates or loses an entity's state",
		command: "go test -count=1 -v -timeout 3h ./membership/entity/internal/modelcheck -long"},
	{name: "entity-schedules", what: "Overlapping joins, leaves, restarts and weight changes fail no entity call, and lose or repeat no update",
		command: "go test -count=1 -v -timeout 3h -run TestSchedules ./membership/entity -long"},
	{name: "entity-rollout", what: "A rolling restart of real processes, followed by joins and leaves, fails no entity call, and loses or repeats no update",
		command: "go test -count=1 -v -run TestProcessesKeepEveryUpdate ./membership/entity -long"},
	{name: "entity-postgres", what: "Entities stored in PostgreSQL are linearizable under kills, partitions, server crashes and lost commit replies",
		command: "go test -count=1 -v -timeout 3h -tags postgres -run TestPostgresIsLinearizable ./fuzz/stores -long",
		shown:   "answered append, answered read, answered delete, kills, partitions, conflicts, lost commit replies, server crashes, connections broken after commit, seeds",
		needs:   "server-crashes"}, // the test does not exist except on Linux
	{name: "power", what: "Saved state survives power loss intact, with every acknowledged write",
		command: "go test -count=1 -v -run TestPowerCuts ./membership/internal/snapshot -long"},
	{name: "altered", what: "No modified handshake or record is accepted",
		command: "go test -count=1 -v -timeout 3h -run TestAltered ./transport/internal/session -long"},
	{name: "evil", what: "Mutated frames from an authenticated peer neither crash nor hang a node",
		command: "go test -count=1 -v -timeout 3h -run TestMutatedFrames ./transport -long"},
	{name: "fuzz", what: "No input crashes a decoder",
		command: "FUZZTIME=22s .ci/run fuzz"},
	{name: "laws", what: "Rings, clocks and encodings obey their algebraic laws",
		command: "go test -count=1 -v -timeout 3h ./fuzz -long"},
	{name: "planted", what: "The checks find every injected bug; some bugs are counted for several checks",
		command: "go test -count=1 -v -timeout 1h -tags inject ./membership/internal/plant"},
	{name: "sabotage", what: "`.ci/run` fails on an undetected injected bug, a broken command in a page, a forbidden import, a missing doc comment, a failing benchmark or a Windows build error",
		command: "scripts/sabotage.sh"},
	{name: "mutants-hashring", what: "Mutation score of package hashring",
		command: "scripts/mutate.sh ./hashring", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-vectorclock", what: "Mutation score of package vectorclock",
		command: "scripts/mutate.sh ./vectorclock", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-wire", what: "Mutation score of package wire",
		command: "scripts/mutate.sh ./transport/wire", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-placement", what: "Mutation score of package placement",
		command: "scripts/mutate.sh ./membership/internal/placement", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-liveness", what: "Mutation score of package liveness",
		command: "scripts/mutate.sh ./membership/internal/liveness", shown: "killed, lived, timed out, not viable"},
}
