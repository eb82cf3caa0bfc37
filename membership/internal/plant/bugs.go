// Package plant names the bugs that can be planted into the pure packages of
// membership, to show that simulation, checker and properties find them.
//
// A guarded line asks [On], which is false in every ordinary build. Built with
// the tag "planted", one bug at a time can be chosen with Set.
package plant

// A Bug is named for what goes wrong.
type Bug string

// None is no bug.
const None Bug = ""

// Bugs in what is known of who is in the ring, and in how nodes join and leave it.
const (
	AcceptRemoved    Bug = "accept changes from removed nodes"
	RefuseInSilence  Bug = "reject removed nodes without notifying them"
	OverclaimContext Bug = "add unseen events of other authors to the causal context"
	NewestEntryWins  Bug = "merge two entries by keeping the one with the latest timestamp"
	NewestRingWins   Bug = "merge two rings by keeping the one with the latest timestamp"
	ForgetRemovals   Bug = "discard tombstones immediately"
	CollectRemovals  Bug = "discard tombstones once every member has them"
	SealAuthors      Bug = "ignore operations from a node's previous author IDs"
	ReuseAuthors     Bug = "reuse an author ID after a restart"
	ResetOnRefusal   Bug = "reset the node on every rejection"
	AuthorThenPull   Bug = "write the node's own entry before fetching it from its peer"
	KeepRingOnReset  Bug = "begin a ring after a reset"
	ForgetOwnExit    Bug = "forget the node's own removal or departure"
	RefuseWhenFull   Bug = "reject other members' entries when the table is full"
	StayApart        Bug = "never automatically rejoin members that lost their disks"
	ForgetOnRestart  Bug = "forget departures from earlier rings when restarting in a new ring"
	ForgetOnRejoin   Bug = "forget the departure from a ring when merging with it again"
	ComeWhenListed   Bug = "rejoin a member that missed this node's departure"
	RefuseFarewells  Bug = "reject the leave announcement of a removed node"
)

// Bugs in what a node does about it: in package core.
const (
	TellBeforeSaved  Bug = "gossip a change before it is saved"
	SaveTooLittle    Bug = "omit pending changes from the saved state"
	LetInWhoAsks     Bug = "insert every node that requests a meeting"
	RepeatOldGossip  Bug = "forward updates that are already known"
	KeepFirstAddress Bug = "keep dialing a node's original address after it moves"
	IgnoreBreaks     Bug = "wait for silence when a link breaks"
	LeaveUnheard     Bug = "leave without waiting for acknowledgments"
	NeverCompare     Bug = "never run anti-entropy"
	CompareAlways    Bug = "run anti-entropy even when the digests match"
	TellHalf         Bug = "emit no event when a node exits the ring"
	EndTwice         Bug = "complete a command twice"
	DeliverAgain     Bug = "deliver duplicate broadcasts"
	KeepBroadcasts   Bug = "never forward broadcasts"
	BringBackLeavers Bug = "let seed discovery rejoin a node that left"
	TrustDeadAddress Bug = "skip a seed at the address of a dead member"
	TrustSavedRing   Bug = "assume that the members of a saved ring are reachable"
	CountStopped     Bug = "count stopped members as the other side of a partition"
	OfferNone        Bug = "never resend a missed broadcast"
)

// Bugs in what a member holds of others: in package liveness.
const (
	NeverObject     Bug = "never refute a suspicion"
	ConvictAlone    Bug = "accept hard evidence of a failure from a single member"
	CountTwice      Bug = "count an accuser again"
	SuspectForever  Bug = "keep a suspicion after it is refuted"
	IgnoreStalls    Bug = "count this node's own stalls toward other members' timeouts"
	ReviveLeft      Bug = "let a higher incarnation override a leave announcement"
	BelieveDown     Bug = "accept a down report without confirmation"
	AskNobody       Bug = "never probe indirectly"
	AcceptAnybody   Bug = "accept unlimited suspicions from one reporter"
	StayBelow       Bug = "never supersede the record of the node's previous process"
	SpeakAtOnce     Bug = "let all members report a suspect at the same time"
	SuppressForever Bug = "hold back suspicions until an ack arrives"
	CountRoundAlone Bug = "choose probe targets without synchronizing rounds with other members"
)
