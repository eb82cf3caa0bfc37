package liveness

// A Message is what the detector of one member says to that of another. It may be
// lost, repeated and late. It is never changed once it was sent.
type Message interface{ liveness() }

// Ping asks for an [Ack] of the same Seq.
type Ping struct {
	Seq   uint32
	Round uint32 // how far the sender has counted the time that members count together
	For   string // whom the answer is for, if the sender asks for another member
	Recs  []*Rec // what the receiver should know of itself: that it is suspected
}

// Ack answers a [Ping], or a [PingReq] once the target has answered.
type Ack struct {
	Seq   uint32
	Round uint32 // as in Ping
	Recs  []*Rec // what the receiver should know of the sender, and of itself
	Reach bool   // the member that was pinged reaches the one that asked, by probes of its own
}

// PingReq asks the receiver to ping Target in place of the sender.
type PingReq struct {
	Seq    uint32
	Target string
}

// Nack answers a [PingReq]: the target has not answered yet, but the sender of the
// Nack is there.
type Nack struct{ Seq uint32 }

func (*Ping) liveness()    {}
func (*Ack) liveness()     {}
func (*PingReq) liveness() {}
func (*Nack) liveness()    {}

// An Accusation says that a member does not reach a node.
type Accusation struct {
	Target string `cbor:"1,keyasint,omitempty"`
	UID    UID    `cbor:"2,keyasint,omitempty"` // of the target's record, with Epoch and Inc: a newer one makes the accusation void
	Epoch  uint64 `cbor:"3,keyasint,omitempty"`
	Inc    uint32 `cbor:"4,keyasint,omitempty"`
	From   string `cbor:"5,keyasint,omitempty"`
	Hard   bool   `cbor:"6,keyasint,omitempty"` // the link ended, and the next one was refused
}

// about reports whether an accusation is about the very incarnation of a record.
func (a *Accusation) about(r *Rec) bool {
	return a.Epoch == r.Epoch && a.UID == r.UID && a.Inc == r.Inc
}

// An Output collects what a [Detector] wants done. Each call appends to it.
type Output struct {
	Sends       []Send       // to be sent before the rest, so that a node hears first that it is suspected
	Recs        []*Rec       // to be told to everybody: news that this member makes
	Accusations []Accusation // likewise
	Dials       []string     // nodes that a link is wanted to now, be it for a moment
	Changes     []Change
	Clashes     []Clash
}

// IsEmpty reports whether nothing is wanted.
func (o *Output) IsEmpty() bool {
	return len(o.Sends)+len(o.Recs)+len(o.Accusations)+len(o.Dials)+len(o.Changes)+len(o.Clashes) == 0
}

// A Send is a message for one node. It is lost if there is no link to it.
type Send struct {
	To  string
	Msg Message
}

// A Change is a new belief of this member about another. An incarnation that only
// refutes what this member never believed is none.
type Change struct {
	Old *Rec // nil if the node was unknown
	New *Rec
	Why string // for people
}

// A Clash says that another living process has this node's id.
type Clash struct {
	Rec   *Rec   // of the other process
	Yield bool   // this process is the one that should end: it began later
	Why   string // for people
}
