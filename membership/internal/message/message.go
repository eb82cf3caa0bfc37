package message

import (
	"strings"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A Message is a protocol message between members. Messages may be lost, duplicated or
// reordered, so each handler depends only on the message and the node's state, not on earlier
// messages.
//
// A message shares entries, records and bodies with its sender, and must not be modified.
type Message interface{ message() }

// A Digest holds the hashes of a node's replicated state. Nodes with equal digests are in
// sync.
type Digest struct {
	Placement  uint64 `cbor:"1,keyasint,omitempty"` // of the entries
	Liveness   uint64 `cbor:"2,keyasint,omitempty"` // of the records
	Broadcasts uint64 `cbor:"3,keyasint,omitempty"` // of the recent broadcasts
}

// Hello is the first message of each side of a new link.
type Hello struct {
	Ring   Identity         `cbor:"1,keyasint,omitempty"` // of the sender
	Self   *placement.Entry `cbor:"2,keyasint,omitempty"` // the sender's own entry; nil if it is alone
	Rec    *liveness.Rec    `cbor:"3,keyasint,omitempty"` // its own record
	Digest Digest           `cbor:"4,keyasint,omitempty"`
	Roster Roster           `cbor:"5,keyasint,omitempty"` // of the sender's ring, if that has the default name

	Features Features `cbor:"6,keyasint,omitempty"`
}

// Probe carries a message of the failure detector. Pings and acks also carry a digest, and are
// the only traffic of an idle cluster.
type Probe struct {
	Body   liveness.Message
	Digest Digest // set only on pings and acks
	Time   uint64 // the sender's clock, in Unix seconds; set on occasional pings, and their acks
	Asked  uint64 // Time of the ping that an ack answers
}

// Rumor gossips updates that the sender has just made or received.
type Rumor struct {
	Ring        Identity              `cbor:"1,keyasint,omitempty"` // of the sender
	Self        *placement.Entry      `cbor:"2,keyasint,omitempty"` // the sender's own entry, for fencing; nil if it is alone
	Entries     []*placement.Entry    `cbor:"3,keyasint,omitempty"`
	Recs        []*liveness.Rec       `cbor:"4,keyasint,omitempty"`
	Accusations []liveness.Accusation `cbor:"5,keyasint,omitempty"`
	Pass        Pass                  `cbor:"6,keyasint,omitempty"`
	Ack         uint64                `cbor:"7,keyasint,omitempty"` // if not zero, the receiver answers with Got
	Out         bool                  `cbor:"8,keyasint,omitempty"` // the sender is out of Ring, as Self shows
}

// A Pass tells the receiver how to forward the updates that are new to it.
type Pass uint8

// The forwarding modes.
const (
	PassNone Pass = iota // do not forward: the sender reached every member
	PassFew              // forward to a few random peers, which do the same
	PassAll              // forward to all peers
)

// Got acknowledges that the Rumor with this Ack was merged.
type Got struct {
	Ack uint64 `cbor:"1,keyasint,omitempty"`
}

// Sync starts anti-entropy. It carries the Merkle hash of each branch of the sender's tables.
type Sync struct {
	Placement merkle.Sums `cbor:"1,keyasint,omitempty"`
	Liveness  merkle.Sums `cbor:"2,keyasint,omitempty"`
}

// Branches answers a Sync with the bucket hashes of the branches that differ.
type Branches struct {
	Placement []Branch `cbor:"1,keyasint,omitempty"`
	Liveness  []Branch `cbor:"2,keyasint,omitempty"`
}

// A Branch holds the hashes of the buckets in one branch.
type Branch struct {
	Index uint8       `cbor:"1,keyasint,omitempty"`
	Sums  merkle.Sums `cbor:"2,keyasint,omitempty"`
}

// Items answers Branches with the sender's items in the buckets that differ. If Want is set,
// the receiver replies with its items in those buckets that the sender lacks.
type Items struct {
	Ring      Identity           `cbor:"1,keyasint,omitempty"` // of the sender
	Self      *placement.Entry   `cbor:"2,keyasint,omitempty"` // as in Rumor
	Placement []uint8            `cbor:"3,keyasint,omitempty"` // buckets
	Liveness  []uint8            `cbor:"4,keyasint,omitempty"` // buckets
	Entries   []*placement.Entry `cbor:"5,keyasint,omitempty"`
	Recs      []*liveness.Rec    `cbor:"6,keyasint,omitempty"`
	Want      bool               `cbor:"7,keyasint,omitempty"`
}

// Meet asks the receiver to form one ring with the sender. Either may be standalone; if the
// sender is, Self is nil.
type Meet struct {
	Ticket  Ticket             `cbor:"1,keyasint,omitempty"`
	Ring    string             `cbor:"2,keyasint,omitempty"` // its name; empty if it has none
	Self    *placement.Entry   `cbor:"3,keyasint,omitempty"`
	Peer    *placement.Entry   `cbor:"4,keyasint,omitempty"` // the sender's entry for the receiver, or nil
	Rec     *liveness.Rec      `cbor:"5,keyasint,omitempty"`
	RingIDs []*placement.Entry `cbor:"6,keyasint,omitempty"` // of the sender's ring, or of the one that it would found
	Auto    bool               `cbor:"7,keyasint,omitempty"` // not requested by an operator, so it must not readmit a removed node

	Features Features `cbor:"8,keyasint,omitempty"`
	Epoch    *Epoch   `cbor:"9,keyasint,omitempty"`  // of the sender, unless it is alone
	MoreIDs  []uint64 `cbor:"10,keyasint,omitempty"` // ring IDs whose entries the sender has yet to save
}

// Welcome answers a Meet: its sender is in the ring. It is also sent, unasked, to a
// node that is alone but listed: one that was inserted, or that lost its disk, and to
// a node of an earlier [Epoch].
type Welcome struct {
	Ticket  Ticket             `cbor:"1,keyasint,omitempty"` // of the Meet; 0 if there was none
	Ring    string             `cbor:"2,keyasint,omitempty"`
	Self    *placement.Entry   `cbor:"3,keyasint,omitempty"`
	Peer    *placement.Entry   `cbor:"4,keyasint,omitempty"` // the sender's entry for the receiver, or nil
	Entries []*placement.Entry `cbor:"5,keyasint,omitempty"` // the first entries, for a standalone receiver; Sync fetches the rest
	Recs    []*liveness.Rec    `cbor:"6,keyasint,omitempty"`
	RingIDs []*placement.Entry `cbor:"7,keyasint,omitempty"` // of the ring
	Epoch   *Epoch             `cbor:"8,keyasint,omitempty"`
	MoreIDs []uint64           `cbor:"9,keyasint,omitempty"` // as in Meet
}

// Ready announces the sender's epoch, and carries the votes for the next collection.
type Ready struct {
	Ring  Identity `cbor:"1,keyasint,omitempty"` // of the sender
	Table uint64   `cbor:"2,keyasint,omitempty"` // the hash of the sender's entries
	Votes []uint64 `cbor:"3,keyasint,omitempty"` // ascending
}

// NotMember rejects a message from a removed node, and carries the sender's entry for it. The
// receiver merges the entry, and determines from the result whether it is out.
type NotMember struct {
	Entry *placement.Entry `cbor:"1,keyasint,omitempty"`
	Ring  Identity         `cbor:"2,keyasint,omitempty"` // the ring that the receiver is out of
}

// Fork contests the receiver's claim that the sender is out of the ring: the two are on sides
// of a partition that have evicted each other. The receiver compares the sides.
type Fork struct {
	Ring    Identity         `cbor:"1,keyasint,omitempty"` // of the sender
	Peer    *placement.Entry `cbor:"2,keyasint,omitempty"` // the sender's entry for the receiver; nil if it has none
	Listed  bool             `cbor:"3,keyasint,omitempty"` // the receiver is a member by that entry and the sender's policy
	Side    Side             `cbor:"4,keyasint,omitempty"` // a lower bound of the sender's side
	Meeting bool             `cbor:"5,keyasint,omitempty"` // the sender was told to meet the receiver
	Reply   bool             `cbor:"6,keyasint,omitempty"` // it answers a Fork, and is not answered
}

// Reject refuses a Meet.
type Reject struct {
	Ticket Ticket       `cbor:"1,keyasint,omitempty"`
	Reason RejectReason `cbor:"2,keyasint,omitempty"`
	Ring   string       `cbor:"3,keyasint,omitempty"` // the name of the sender's ring

	// Expelled narrows the reason Removed: it is the receiver that an operator has removed.
	Expelled bool `cbor:"4,keyasint,omitempty"`

	// Referral is the address of a member to meet instead of the sender, which stays out.
	Referral string `cbor:"5,keyasint,omitempty"`

	// Self and Peer are the sender's entries for itself and for the receiver. They are set if the receiver
	// is in another ring, and the sender's has evicted or removed it.
	Self *placement.Entry `cbor:"6,keyasint,omitempty"`
	Peer *placement.Entry `cbor:"7,keyasint,omitempty"`
}

// A RejectReason is the reason why a Meet was rejected.
type RejectReason uint8

// Reasons of a Reject.
const (
	OtherRing RejectReason = iota + 1 // the nodes belong to rings of different names
	Busy                              // the sender is leaving, or cannot save; try again
	Full                              // the ID table is full
	Removed                           // one of the two is out of the other's ring
	Evicted                           // the receiver was evicted from the sender's ring
	StaysOut                          // the sender is standalone, and joins a ring only on an operator's request
)

// Broadcast carries an application message to all members.
type Broadcast struct {
	From  string       `cbor:"1,keyasint,omitempty"`
	Seq   uint64       `cbor:"2,keyasint,omitempty"` // of the sender's process
	UID   liveness.UID `cbor:"3,keyasint,omitempty"`
	Topic string       `cbor:"4,keyasint,omitempty"`
	Body  []byte       `cbor:"5,keyasint,omitempty"`
	Pass  Pass         `cbor:"6,keyasint,omitempty"`
}

// Have lists the sender's recent broadcasts. It is sent when the digests differ.
type Have struct {
	IDs []BroadcastID `cbor:"1,keyasint,omitempty"`
}

// Want asks for broadcasts.
type Want struct {
	IDs []BroadcastID `cbor:"1,keyasint,omitempty"`
}

// A BroadcastID identifies a broadcast.
type BroadcastID struct {
	UID liveness.UID `cbor:"1,keyasint,omitempty"`
	Seq uint64       `cbor:"2,keyasint,omitempty"`
}

func (*Hello) message()     {}
func (*Probe) message()     {}
func (*Rumor) message()     {}
func (*Got) message()       {}
func (*Sync) message()      {}
func (*Branches) message()  {}
func (*Items) message()     {}
func (*Meet) message()      {}
func (*Welcome) message()   {}
func (*Ready) message()     {}
func (*NotMember) message() {}
func (*Fork) message()      {}
func (*Reject) message()    {}
func (*Broadcast) message() {}
func (*Have) message()      {}
func (*Want) message()      {}

// A Ticket identifies a command that was given to a node, and the messages that it causes.
type Ticket uint64

// Features is the set of protocol extensions that a node implements. Every supported release has all of them, so
// this release ignores the set that it receives. The previous release still reads it.
type Features uint64

// The extensions.
const (
	FeatureEpochs Features = 1 << iota // the node keeps epochs apart
	FeatureForks                       // it handles Fork

	AllFeatures = FeatureEpochs | FeatureForks // of this release
)

// A Side describes the members that are alive on one side of a fork.
type Side struct {
	Live  uint32 `cbor:"1,keyasint,omitempty"` // their number
	First string `cbor:"2,keyasint,omitempty"` // their lowest ID
}

// Add counts a member.
func (s *Side) Add(id string) {
	s.Live++
	if s.First == "" || id < s.First {
		s.First = id
	}
}

// ID returns the unique identifier of the broadcast.
func (m *Broadcast) ID() BroadcastID { return BroadcastID{m.UID, m.Seq} }

// ClientPrefix starts the node ID of every client. No member can have such an ID.
const ClientPrefix = "$"

// IsClient reports whether id is the node ID of a client.
func IsClient(id string) bool { return strings.HasPrefix(id, ClientPrefix) }
