package identity

import (
	"encoding/binary"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// A Process describes one of the processes that may have the same node ID.
type Process struct {
	// Born is when it started, as in its liveness record. It is 0 if the process
	// does not state it, as a client does not.
	Born uint64
	// InRing reports that it is a member rather than a standalone node.
	InRing bool
}

// Outranks reports whether p takes the node ID from holder, which has it so far. admitted is the
// earliest birth time that the ring's last admission of the ID covers.
//
// A member precedes a standalone node. Among equals the order is that of the failure detector, so
// that the two never choose different losers.
func (p Process) Outranks(holder Process, admitted uint64) bool {
	switch {
	case p.Born == 0: // an unknown birth, for which the holder always wins
		return false
	case p.InRing != holder.InRing:
		return p.InRing
	case holder.Born == 0:
		return false
	}
	return liveness.Precedes(p.Born, holder.Born, admitted)
}

// AppendBorn appends a process's time of birth to its encoded claim.
func AppendBorn(claim []byte, born uint64) []byte { return binary.BigEndian.AppendUint64(claim, born) }

// ParseProcess decodes the application data of a handshake. It reports false if that is no claim.
func ParseProcess(app []byte) (Process, bool) {
	c, ok := parseClaim(app)
	if !ok {
		return Process{}, false
	}
	p := Process{InRing: len(c.ids) > 0}
	if rest := app[claimHead+8*len(c.ids):]; len(rest) >= 8 {
		p.Born = binary.BigEndian.Uint64(rest)
	}
	return p, true
}
