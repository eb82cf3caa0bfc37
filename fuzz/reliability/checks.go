package main

// A check is a command that exits 0 only if every case passed. [counts.read]
// extracts the number of cases from its output.
type check struct {
	name    string
	alias   string // a former name, which -only also accepts
	what    string // the claim that it supports
	command string // run by bash in the repository's root
	shown   string // the counts on the page, as a template for [entry.summary]
	needs   string // text that the output must contain for the run to count
	old     string // a commit whose result the page marks as old, because the code has changed much since
}

const long = "go test -count=1 -v -timeout 3h "

var checks = []check{
	{name: "membership-simulation", alias: "simulation",
		what:    "Simulated clusters keep their invariants under crashes, disk loss and partitions",
		command: "go run ./membership/internal/sim/cmd -n 48000 -for 3h -json /dev/stdout",
		shown:   "{seeds} clusters, {node hours} node-hours, {faults} faults"},
	{name: "membership-model", alias: "search",
		what:    "No explored interleaving of a three-node model violates the membership rules",
		command: long + "-run RulesHold ./membership/internal/modelcheck -long",
		shown:   "{transitions} transitions"},
	{name: "membership-faults", alias: "nodes",
		what:    "In-process clusters converge after faults, and keep every confirmed change",
		command: long + "-run TestSeeds ./membership -long",
		shown:   "{seeds} fault schedules"},
	{name: "churn",
		what:    "In simulated clusters that replace nodes and forget their IDs, no forgotten node returns from an old disk or message, and no tombstone outlives its limit",
		command: "go run ./membership/internal/sim/cmd -n 2000 -json /dev/stdout",
		shown:   "{seeds} clusters, {collections} collections of tombstones"},
	{name: "power-loss", alias: "power",
		what:    "A node's saved state survives power loss, with every acknowledged write",
		command: "go test -count=1 -v -run TestPowerCuts ./membership/internal/snapshot -long",
		shown:   "{power cuts} simulated power cuts"},
	{name: "message-delivery", alias: "messages",
		what:    "No message is silently lost, duplicated or reordered under packet loss, disconnects and corruption",
		command: long + "-run TestSeeds ./transport -long",
		shown:   "{seeds} fault schedules"},
	{name: "relay",
		what:    "Calls between real processes resume within 5 s after their link is cut, and a drain across the cut loses no state",
		command: long + "-run TestProcessesRelay ./cmd/clusterluck -long",
		shown:   "{cuts} cuts, {entities} entities checked",
		needs:   "network namespaces"}, // without root they are on loopback
	{name: "tampering", alias: "altered",
		what:    "No modified handshake or record is accepted",
		command: long + "-run TestAltered ./transport/internal/session -long",
		shown:   "{altered inputs} modified inputs"},
	{name: "malformed-frames", alias: "evil",
		what:    "Malformed frames from an authenticated peer neither crash nor hang a node",
		command: long + "-run TestMutatedFrames ./transport -long",
		shown:   "{mutated streams} connections"},
	{name: "chaos", alias: "processes",
		what:    "Real processes keep their invariants while they are killed, paused, partitioned and starved",
		command: "go run ./cmd/clusterluck chaos --for 30m -o json",
		shown:   "{faults} faults, {acknowledged} acknowledged writes",
		needs:   "nodes on network namespaces"},
	{name: "soak",
		what:    "Killing nodes loses no acknowledged write, and memory use stays level",
		command: "go run ./cmd/clusterluck soak --for 1h -o json",
		shown:   "{kills} kills, {acknowledged} acknowledged writes, memory per node from {memory early:MB} to {memory late:MB}"},
	{name: "entity-model",
		what:    "No interleaving of a three-host model of the handoff rules duplicates or loses an entity's state",
		command: long + "./membership/entity/internal/modelcheck -long",
		shown:   "{states} states, {broken rules detected} deliberately broken rules detected"},
	{name: "entity-schedules",
		what:    "Overlapping joins, leaves, restarts and weight changes fail no entity call, and lose or repeat no update",
		command: long + "-run TestSchedules ./membership/entity -long",
		shown:   "{schedules} schedules, {calls} calls, {observed moves} states moved"},
	{name: "entity-rollout",
		what:    "The same holds for real processes, through a rolling restart, joins and leaves",
		command: "go test -count=1 -v -run TestProcessesKeepEveryUpdate ./membership/entity -long",
		shown:   "{updates} updates, {states moved} states moved"},
	{name: "entity-postgres",
		what:    "Entities stored in PostgreSQL are linearizable under kills, partitions, server crashes and lost commit replies",
		command: long + "-tags postgres -run TestPostgresIsLinearizable ./fuzz/stores -long",
		shown:   "{operations} operations, {server crashes} server crashes, {lost commit replies} lost commit replies",
		needs:   "server-crashes"}, // the test does not exist except on Linux
	{name: "entity-methods",
		what:    "Durable methods, messages and alarms take effect exactly once under kills, partitions and lost commit replies, on the in-memory store",
		command: long + "-run TestMethodsAreLinearizable ./fuzz/stores -long",
		shown:   "{operations} operations, {kills} kills, {lost commit replies} lost commit replies"},
	{name: "kubernetes",
		what:    "Under Kubernetes controllers, without a kubelet, rollouts, scaling and evictions fail no call, and neither they nor crashes in store mode lose an update",
		command: "go test -count=1 -v -timeout 30m -parallel 4 -tags kubernetes ./fuzz/kubernetes",
		shown:   "{acknowledged updates} updates, {pods stopped} pods stopped, {pods killed} killed",
		needs:   "acknowledged-updates"}, // the test does not exist except on Linux
	{name: "fuzzing", alias: "fuzz",
		what:    "No generated input crashes a decoder",
		command: "FUZZTIME=22s .ci/run fuzz",
		shown:   "{fuzz targets} targets, {executions} inputs"},
	{name: "properties", alias: "laws",
		what:    "Rings, clocks and encodings obey their algebraic laws",
		command: long + "./fuzz -long",
		shown:   "{laws} laws, {cases} cases"},
	{name: "injected-bugs", alias: "planted",
		what:    "Each bug injected into membership is found by every check that should find it",
		command: "go test -count=1 -v -timeout 1h -tags inject ./membership/internal/plant",
		shown:   "{found by the simulator} found by the simulator, {found by the model checker} by the model checker, {found by the detector tests} by the detector's tests"},
	{name: "ci-faults", alias: "sabotage",
		what:    "`.ci/run` fails on a fault such as a forbidden import, a broken command in a page or a Windows build error",
		command: "scripts/sabotage.sh",
		shown:   "{faults} faults, {noticed} detected"},
	mutation("hashring", "./hashring"),
	mutation("vectorclock", "./vectorclock"),
	mutation("wire", "./transport/wire"),
	mutation("placement", "./membership/internal/placement"),
	mutation("liveness", "./membership/internal/liveness"),
}

// mutation returns the check that measures the mutation score of a package.
func mutation(name, dir string) check {
	return check{name: "mutation-" + name, alias: "mutants-" + name,
		what:    "The tests of " + name + " detect at least 90% of its mutants",
		command: "scripts/mutate.sh " + dir,
		shown:   "{killed} killed, {lived} survived, {timed out} timed out",
		old:     "deecf99"}
}
