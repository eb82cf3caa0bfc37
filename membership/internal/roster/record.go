package roster

import (
	"cmp"
	"crypto/ed25519"
	"encoding/json"
	"maps"
	"slices"
)

// The kind and the key of the record in the store.
const (
	Kind = "$store"
	Key  = "replicas"
)

// MaxEntries bounds the record. A process in a crash loop adds entries, and never lives long enough
// to delete one.
const MaxEntries = 128

// An Entry describes one process. Only that process changes it, but any instance may delete it once it has expired.
type Entry struct {
	ID    string            `json:"id"`
	Addr  string            `json:"addr,omitempty"` // empty unless it is to be a member
	Key   ed25519.PublicKey `json:"key"`
	Kinds []string          `json:"kinds,omitempty"` // those that it hosts
	Guest bool              `json:"guest,omitempty"` // it is an operator's tool
	Beat  uint64            `json:"beat"`            // the version of the record that its last write replaced

	NoNetwork bool `json:"no_network,omitempty"` // it joins no ring, and that is not a fault
	NoHosts   bool `json:"no_hosts,omitempty"`   // it lists no kinds because it has none, not because it starts or drains
	Sole      bool `json:"sole,omitempty"`       // it has no network, and IsSole held at its last write

	stored json.RawMessage // as it was read, with the fields of later releases
}

// A Record lists the processes in order of arrival.
type Record struct {
	Entries []Entry

	erasures map[string]uint64          // by kind
	fields   map[string]json.RawMessage // as they were read
}

const (
	entriesField  = "entries"
	erasuresField = "erasures"
)

// Parse decodes a record. It skips the parts that are damaged: an error would block every start, and
// each running process restores its entry with its next beat.
func Parse(data []byte) (r Record) {
	var list []json.RawMessage
	if json.Unmarshal(data, &r.fields) != nil || json.Unmarshal(r.fields[entriesField], &list) != nil {
		return r
	}
	_ = json.Unmarshal(r.fields[erasuresField], &r.erasures) // any change of a count only causes reads
	for _, stored := range list {
		e := Entry{stored: stored}
		if json.Unmarshal(stored, &e) == nil && e.ID != "" && r.Index(e.ID) < 0 {
			r.Entries = append(r.Entries, e)
		}
	}
	return r
}

// Marshal encodes the record, with the fields that Parse did not know.
func (r Record) Marshal() []byte {
	// All values are plain or have been parsed, so they encode.
	list := make([]json.RawMessage, len(r.Entries))
	for i, e := range r.Entries {
		list[i] = e.stored
		if e.stored == nil {
			list[i], _ = json.Marshal(e)
		}
	}
	fields := make(map[string]json.RawMessage)
	maps.Copy(fields, r.fields)
	fields[entriesField], _ = json.Marshal(list)
	if len(r.erasures) > 0 {
		fields[erasuresField], _ = json.Marshal(r.erasures)
	}
	data, _ := json.Marshal(fields)
	return data
}

// Erasures returns a number that changes when an operator has erased a key of a kind without reaching its host.
func (r Record) Erasures(kind string) uint64 { return r.erasures[kind] }

// CountErasure changes the result of [Record.Erasures].
func (r *Record) CountErasure(kind string) {
	if r.erasures == nil {
		r.erasures = make(map[string]uint64)
	}
	r.erasures[kind]++
}

// HasNoHosts reports whether a process has declared that it hosts no kind.
func (r Record) HasNoHosts(id string) bool {
	i := r.Index(id)
	return i >= 0 && r.Entries[i].NoHosts
}

// IsSole reports whether an instance has a kind that no other may host. If it lists none yet, IsSole reports
// whether no other instance has hosts.
func (r Record) IsSole(e Entry) bool {
	unshared := func(kind string) bool {
		return !slices.ContainsFunc(r.Entries, func(other Entry) bool { return other.ID != e.ID && other.mayHost(kind) })
	}
	if len(e.Kinds) == 0 {
		return !slices.ContainsFunc(r.Entries, func(other Entry) bool { return other.ID != e.ID && other.hasHosts() })
	}
	return slices.ContainsFunc(e.Kinds, unshared)
}

// HasSoleHost reports whether an instance other than self may be running the jobs of a kind without taking turns.
func (r Record) HasSoleHost(kind, self string) bool {
	return slices.ContainsFunc(r.Entries, func(e Entry) bool { return e.ID != self && e.Sole && e.mayHost(kind) })
}

func (e Entry) hasHosts() bool { return e.Addr != "" && !e.NoHosts }

// mayHost is true for every kind while the instance starts or drains.
func (e Entry) mayHost(kind string) bool {
	return e.hasHosts() && (len(e.Kinds) == 0 || slices.Contains(e.Kinds, kind))
}

// Index returns the position of an ID, or -1.
func (r Record) Index(id string) int {
	return slices.IndexFunc(r.Entries, func(e Entry) bool { return e.ID == id })
}

// HasKey reports whether an entry has the given key.
func (r Record) HasKey(key ed25519.PublicKey) bool {
	return slices.ContainsFunc(r.Entries, func(e Entry) bool { return e.Key.Equal(key) })
}

// NoNetwork returns the IDs of the instances that have declared that they have no network.
func (r Record) NoNetwork() (ids []string) {
	for _, e := range r.Entries {
		if e.NoNetwork {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// Put replaces the entry with the ID of e, or appends e. A full record first loses its stalest entry.
func (r *Record) Put(e Entry) {
	e.stored = nil
	if i := r.Index(e.ID); i >= 0 {
		r.Entries[i] = e
		return
	}
	if len(r.Entries) >= MaxEntries {
		stalest := slices.MinFunc(r.Entries, func(a, b Entry) int { return cmp.Compare(a.Beat, b.Beat) })
		r.Delete(stalest.ID)
	}
	r.Entries = append(r.Entries, e)
}

// Delete removes the entry of an ID, if there is one.
func (r *Record) Delete(id string) {
	r.Entries = slices.DeleteFunc(r.Entries, func(e Entry) bool { return e.ID == id })
}

// RenewedSince returns the number of entries, except those of guests, that were added or renewed
// since an earlier reading.
func (r Record) RenewedSince(earlier Record) (n int) {
	for _, e := range r.Entries {
		if !e.Guest && earlier.Renewed(e) {
			n++
		}
	}
	return n
}

// Renewed reports whether an entry of a later reading was added or renewed since r.
func (r Record) Renewed(later Entry) bool {
	i := r.Index(later.ID)
	return i < 0 || r.Entries[i].Beat != later.Beat
}
