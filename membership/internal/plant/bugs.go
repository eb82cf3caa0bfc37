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
	AcceptRemoved    Bug = "accept what removed nodes say"
	RefuseInSilence  Bug = "refuse removed nodes without a word"
	OverclaimContext Bug = "count events of others when their news arrives"
	NewestEntryWins  Bug = "of two entries keep the one with the latest time"
	NewestRingWins   Bug = "of two rings keep the one with the latest time"
	ForgetRemovals   Bug = "forget removals at once"
	CollectRemovals  Bug = "forget removals once every member knows"
	SealAuthors      Bug = "take nothing more from the former authors of a node"
	ReuseAuthors     Bug = "derive the author from what the disk remembers"
	ResetOnRefusal   Bug = "reset whenever refused"
	AuthorThenPull   Bug = "write the own entry before asking what others know"
	KeepRingOnReset  Bug = "begin a ring after a reset"
	ForgetOwnExit    Bug = "forget that one was removed or left"
	RefuseWhenFull   Bug = "refuse what others wrote when the table is full"
	StayApart        Bug = "leave it to people to join a ring again that lost its disks"
	ForgetOnRestart  Bug = "forget in a new ring, at a restart, that one was out of others"
	ForgetOnRejoin   Bug = "forget that one was out of a ring when it is joined again"
	ComeWhenListed   Bug = "come back to who missed that one was out"
	RefuseFarewells  Bug = "refuse a removed node's word that it left"
)

// Bugs in what a node does about it: in package core.
const (
	TellBeforeSaved  Bug = "tell others what is not on disk yet"
	SaveTooLittle    Bug = "leave out of a save what waits for it"
	LetInWhoAsks     Bug = "insert whoever asks to meet"
	RepeatOldGossip  Bug = "pass on what is no news"
	KeepFirstAddress Bug = "look for nodes where they were first"
	IgnoreBreaks     Bug = "wait for silence when a link breaks"
	LeaveUnheard     Bug = "leave without waiting for answers"
	NeverCompare     Bug = "never compare tables"
	CompareAlways    Bug = "compare tables though they are equal"
	TellHalf         Bug = "tell users of half of what changes"
	EndTwice         Bug = "end a command twice"
	DeliverAgain     Bug = "tell users of a broadcast each time that it comes"
	KeepBroadcasts   Bug = "pass no broadcast on"
	BringBackLeavers Bug = "let a search bring back who left"
	TrustDeadAddress Bug = "skip a seed address that a dead member had"
	TrustSavedRing   Bug = "take a node that knows members for one that reaches them"
	CountStopped     Bug = "count stopped members as the other side of a partition"
	OfferNone        Bug = "leave it to people to send a broadcast again that was missed"
)

// Bugs in what a member holds of others: in package liveness.
const (
	NeverObject     Bug = "never refute a suspicion"
	ConvictAlone    Bug = "take the word of one member for hard evidence"
	CountTwice      Bug = "count an accuser again"
	SuspectForever  Bug = "keep a suspicion after it is refuted"
	IgnoreStalls    Bug = "judge others by time that one stood still"
	ReviveLeft      Bug = "let an incarnation win over a farewell"
	BelieveDown     Bug = "believe at once that a node is down"
	AskNobody       Bug = "probe without the help of others"
	AcceptAnybody   Bug = "accept unlimited suspicions from one reporter"
	StayBelow       Bug = "leave one's id to a former self"
	SpeakAtOnce     Bug = "have all members accuse a node at the same time"
	SuppressForever Bug = "hold back suspicions until an ack arrives"
	CountRoundAlone Bug = "choose whom to probe without the others"
)
