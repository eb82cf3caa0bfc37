package nodehost

import (
	"sync"
	"time"
)

// A sight is one node's view of another: whether it is up, and since when.
type sight struct {
	at int64 // Unix nanoseconds; 0 if the node was never seen
	up bool
}

// A Fall records that node By saw node About go down or leave.
type Fall struct {
	By    int `json:"by"`
	About int `json:"about"`
}

// fallsMax limits the number of falls that are recorded.
const fallsMax = 1 << 16

// A book records the observations of the nodes in a process. It is allocated before the nodes, so that its memory is not
// attributed to them.
type book struct {
	mu    sync.Mutex
	seen  [][]sight // indexed by observer, then by subject
	ups   []int     // number of nodes that each observer sees as up
	since []int64   // time of the last change of ups
	falls []Fall
	casts []cast
}

// A cast records a broadcast's start time, its latest arrival, and its number of receivers.
type cast struct {
	begun, last int64
	heard       int
}

func newBook(size int) *book {
	b := &book{seen: make([][]sight, size), ups: make([]int, size), since: make([]int64, size)}
	for i := range b.seen {
		b.seen[i] = make([]sight, size)
	}
	return b
}

func (b *book) saw(by, about int, up bool) {
	now := time.Now().UnixNano()
	b.mu.Lock()
	defer b.mu.Unlock()
	if about >= len(b.seen) {
		return
	}
	s := &b.seen[by][about]
	if s.up == up {
		return
	}
	*s = sight{now, up}
	b.since[by] = now
	if up {
		b.ups[by]++
		return
	}
	b.ups[by]--
	if len(b.falls) < fallsMax {
		b.falls = append(b.falls, Fall{by, about})
	}
}

func (b *book) heard(n int) {
	now := time.Now().UnixNano()
	b.mu.Lock()
	defer b.mu.Unlock()
	if n < len(b.casts) {
		b.casts[n].heard++
		b.casts[n].last = now
	}
}

// everybody reports whether each of nodes sees exactly others nodes as up, and the time at which the last one got there.
func (b *book) everybody(nodes []int, others int) (at int64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, i := range nodes {
		if b.ups[i] != others {
			return 0, false
		}
		at = max(at, b.since[i])
	}
	return at, true
}

// agreed reports whether all of nodes see node about in the state up, and the time at which the last one did.
func (b *book) agreed(nodes []int, about int, up bool) (at int64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, i := range nodes {
		if s := b.seen[i][about]; i != about && s.up != up {
			return 0, false
		} else if i != about {
			at = max(at, s.at)
		}
	}
	return at, true
}
