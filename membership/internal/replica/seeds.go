package replica

import "github.com/clusterluck/clusterluck/membership/internal/liveness"

// A Contact identifies the process that last answered at a seed address. That address
// may differ from the advertised one, which can be a host name. The zero value means
// that none has answered.
type Contact struct {
	Node  string
	Epoch uint64 // a later run of the node may listen elsewhere under the same name
}

// A SeedFilter decides which seed addresses to dial. It is an immutable snapshot.
type SeedFilter struct {
	none  bool
	addrs map[string]bool  // advertised by live members
	live  map[Contact]bool // the current runs of those members
}

// NoSeeds returns the filter that skips every address. The zero filter skips none.
func NoSeeds() SeedFilter { return SeedFilter{none: true} }

// LiveSeeds returns the filter that skips the addresses of the other live members.
func (r *Replica) LiveSeeds() SeedFilter {
	f := SeedFilter{addrs: make(map[string]bool), live: make(map[Contact]bool)}
	for e := range r.Members() {
		if rec, ok := r.Record(e.Key()); ok && rec.Status == liveness.Alive && rec.Node != r.ID {
			f.addrs[rec.Addr], f.live[Contact{rec.Node, rec.Epoch}] = true, true
		}
	}
	return f
}

// WorthDialing reports whether addr may lead to a node that this one is not in contact with. Only
// a live member that advertises an address accounts for it: another node may have taken over that
// of a suspect, down, stopped or removed one.
func (f SeedFilter) WorthDialing(addr string) bool { return !f.none && !f.addrs[addr] }

// Live reports whether a contact is a live member. Its address must still be rechecked from time
// to time, because it may be a load balancer, which leads to other nodes too.
func (f SeedFilter) Live(c Contact) bool { return f.live[c] }
