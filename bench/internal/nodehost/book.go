package nodehost

import (
	"sync"
	"time"
)

// A sight is what a node holds of another, and since when.
type sight struct {
	at int64 // unix ns; 0: it never heard of it
	up bool
}

// A Fall is a node that another took for dead, or heard that it left.
type Fall struct {
	By    int `json:"by"`
	About int `json:"about"`
}

// fallsMax is how many falls are kept: a count beyond that means nothing new.
const fallsMax = 1 << 16

// A book has what the nodes of a process see. Its memory is there before the nodes
// are, so that it is not taken for theirs.
type book struct {
	mu    sync.Mutex
	seen  [][]sight // by who sees, then by whom it sees
	ups   []int     // how many each sees
	since []int64   // when that last changed
	falls []Fall
	casts []cast
}

// A cast is a broadcast, and who has it.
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

// everybody returns when the last of the nodes came to see that many others, if all
// do.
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

// agreed returns when the last of the nodes came to see a node so, if all do.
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
