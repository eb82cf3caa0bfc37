package main

// A check is a command that exits with 0 only if all that it tried held. What it tried is
// in its output: see [counts.read].
type check struct {
	name    string
	what    string // it shows
	command string // for bash, in the top folder
	shown   string // the counts that the page shows, separated by commas; empty: all
	needs   string // what the output says of a run that is one of those that the claim is about; empty: all are
}

var checks = []check{
	{name: "simulation", what: "Simulated clusters keep their promises while nodes crash, disks are lost and networks part",
		command: "go run ./membership/internal/sim/cmd -n 48000 -for 3h -json /dev/stdout",
		shown:   "seeds, node hours, messages sent, crashes, restarts, partitions, one way cuts, full disks, twins, operations, violations"},
	{name: "search", what: "In a model of three nodes, no order of events that was tried breaks the rules of who is in the ring",
		command: "go test -count=1 -v -timeout 3h -run RulesHold ./membership/internal/exhaust -long"},
	{name: "nodes", what: "Real nodes in one process agree after faults, and keep what they confirmed",
		command: "go test -count=1 -v -timeout 3h -run TestSeeds ./membership -long"},
	{name: "messages", what: "Nothing is lost in silence, done twice or out of order when networks lose, cut and corrupt",
		command: "go test -count=1 -v -timeout 3h -run TestSeeds ./transport -long"},
	{name: "processes", what: "Processes on real networks keep their promises while they are killed, stopped, cut off and starved",
		command: "go run ./cmd/clusterluck chaos --for 30m -o json", shown: "faults, kills, acknowledged, unanswered, refused, violations",
		needs: "nodes on network namespaces"}, // without root they are on loopback
	{name: "soak", what: "Nothing that was acknowledged is lost while nodes are killed, and memory does not grow",
		command: "go run ./cmd/clusterluck soak --for 1h -o json", shown: "kills, acknowledged, unanswered, refused, wrong, lost, invented, memory early, memory late"},
	{name: "power", what: "A node's state outlasts power cuts, whole and not older than it was told",
		command: "go test -count=1 -v -run TestPowerCuts ./membership/internal/snapshot -long"},
	{name: "altered", what: "No altered handshake or record is accepted",
		command: "go test -count=1 -v -timeout 3h -run TestAltered ./transport/internal/session -long"},
	{name: "evil", what: "Frames that a member has mutated crash or hang no node",
		command: "go test -count=1 -v -timeout 3h -run TestMutatedFrames ./transport -long"},
	{name: "fuzz", what: "No input crashes a decoder",
		command: "FUZZTIME=22s .ci/run fuzz"},
	{name: "laws", what: "The laws of rings, clocks and encodings hold",
		command: "go test -count=1 -v -timeout 3h ./fuzz -long"},
	{name: "planted", what: "These checks notice every bug that is planted for them; some bugs are planted for two",
		command: "go test -count=1 -v -tags planted -run Planted ./membership/internal/..."},
	{name: "sabotage", what: "`.ci/run` fails for a planted bug that goes unnoticed, a broken command in a page, an import that points up, a name without doc, a benchmark that fails",
		command: "scripts/sabotage.sh"},
	{name: "mutants-hashring", what: "The tests of hashring notice small changes of its code",
		command: "scripts/mutate.sh ./hashring", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-vectorclock", what: "The tests of vectorclock notice small changes of its code",
		command: "scripts/mutate.sh ./vectorclock", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-wire", what: "The tests of wire notice small changes of its code",
		command: "scripts/mutate.sh ./transport/wire", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-placement", what: "The tests of placement notice small changes of its code",
		command: "scripts/mutate.sh ./membership/internal/placement", shown: "killed, lived, timed out, not viable"},
	{name: "mutants-liveness", what: "The tests of liveness notice small changes of its code",
		command: "scripts/mutate.sh ./membership/internal/liveness", shown: "killed, lived, timed out, not viable"},
}
