package transport

import (
	"hash/maphash"
	"iter"
	"sync/atomic"
)

// A directory maps names to services. It is a hash table with linear probing, which any
// number of goroutines may read without locking while one writes. Writes take amortized
// constant time, and memory is proportional to the number of names now registered.
//
// A sync.Map would hash and compare an interface value on every local call and cast.
type directory struct {
	seed  maphash.Seed
	slots atomic.Pointer[[]atomic.Pointer[binding]] // a power of two, at most half full
	used  int                                       // slots that hold a binding
	live  int                                       // bindings that have a service
}

// A binding is the entry of one name. After the name is removed, it stays in its slot as
// a tombstone until the table is rebuilt. A reader may cache a binding: it is current
// for as long as it has a service.
type binding struct {
	name    string
	service atomic.Pointer[Service] // nil in a tombstone
}

// minSlots is the size of the smallest table.
const minSlots = 16

// load returns the service of b, and reports whether there is one. b may be nil.
func (b *binding) load() (Service, bool) {
	if b != nil {
		if s := b.service.Load(); s != nil {
			return *s, true
		}
	}
	return nil, false
}

func (d *directory) init() {
	slots := make([]atomic.Pointer[binding], minSlots)
	d.seed = maphash.MakeSeed()
	d.slots.Store(&slots)
}

// find returns the binding of name, which may be nil or a tombstone.
func (d *directory) find(name string) *binding {
	_, b := d.probe(*d.slots.Load(), name)
	return b
}

// get returns the service of name, or nil.
func (d *directory) get(name string) Service {
	s, _ := d.find(name).load()
	return s
}

// probe returns the slot and binding of name, or else the free slot for it and nil.
func (d *directory) probe(slots []atomic.Pointer[binding], name string) (*atomic.Pointer[binding], *binding) {
	for i := maphash.String(d.seed, name); ; i++ {
		slot := &slots[i&uint64(len(slots)-1)]
		if b := slot.Load(); b == nil || b.name == name {
			return slot, b
		}
	}
}

// all yields each name that stays registered during the iteration, and may yield others.
func (d *directory) all() iter.Seq2[string, Service] {
	return func(yield func(string, Service) bool) {
		slots := *d.slots.Load()
		for i := range slots {
			b := slots[i].Load()
			if s, ok := b.load(); ok && !yield(b.name, s) {
				return
			}
		}
	}
}

// set binds name to s.
func (d *directory) set(name string, s Service) {
	if 2*d.used >= len(*d.slots.Load()) {
		d.rebuild()
	}
	slot, b := d.probe(*d.slots.Load(), name)
	if b == nil {
		b = &binding{name: name}
		slot.Store(b)
		d.used++
	}
	if b.service.Swap(&s) == nil {
		d.live++
	}
}

// remove unbinds name.
func (d *directory) remove(name string) {
	if b := d.find(name); b == nil || b.service.Swap(nil) == nil {
		return
	}
	d.live--
	if n := len(*d.slots.Load()); n > minSlots && 16*d.live < n {
		d.rebuild()
	}
}

// rebuild moves the live bindings to a table that is at most a quarter full. Readers of
// the old table share those bindings, so they still see removals.
func (d *directory) rebuild() {
	n := minSlots
	for n < 4*d.live {
		n *= 2
	}
	old, slots := *d.slots.Load(), make([]atomic.Pointer[binding], n)
	for i := range old {
		if b := old[i].Load(); b != nil && b.service.Load() != nil {
			slot, _ := d.probe(slots, b.name)
			slot.Store(b)
		}
	}
	d.used = d.live
	d.slots.Store(&slots)
}
