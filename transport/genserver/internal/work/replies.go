package work

// maxReplies is the number of replies that a Replies remembers.
const maxReplies = 256

// Replies remembers the latest replies to other nodes. A caller that gives up while its reply is on the way cancels
// the call without a reason, and only the time tells a timeout from a loss of interest.
type Replies[Call comparable] struct {
	latest [maxReplies]reply[Call]
	added  uint64
}

type reply[Call comparable] struct {
	call             Call
	deadline, budget int64
}

// Add records the reply to a call.
func (r *Replies[Call]) Add(call Call, deadline, budget int64) {
	r.latest[r.added%maxReplies] = reply[Call]{call, deadline, budget}
	r.added++
}

// Judge reports whether a call that is canceled now, after its reply, has used half of its time, and whether it has
// timed out.
func (r *Replies[Call]) Judge(call Call, now int64) (stale, late bool) {
	for i := range min(r.added, maxReplies) {
		if e := &r.latest[i]; e.call == call {
			left := e.deadline - now
			return IsStale(left, e.budget), IsNearlyOver(left, e.budget)
		}
	}

	// A margin that is too wide costs a few refusals, whereas one that is too narrow wastes every run.
	mayBeForgotten := r.added > maxReplies
	return mayBeForgotten, mayBeForgotten
}
