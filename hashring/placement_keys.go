package hashring

import "github.com/zeebo/xxh3"

// Owner returns the ID of the node that owns key, which it hashes with xxh3. ok is false
// if there are no nodes. It does not allocate.
func (r *Rendezvous) Owner(key string) (id string, ok bool) {
	return r.ids.at(r.Locate(xxh3.HashString(key)))
}

// AppendOwners is like [Rendezvous.AppendTop], but takes a key and appends node IDs. For up
// to 16 nodes, it does not allocate if dst has enough capacity.
func (r *Rendezvous) AppendOwners(dst []string, key string, n int) []string {
	var buf [16]int
	for _, i := range r.AppendTop(buf[:0], xxh3.HashString(key), n) {
		dst = append(dst, r.ids[i])
	}
	return dst
}

// Owner returns the ID of the node that owns key, which it hashes with xxh3. ok is false
// if there are no nodes. It does not allocate.
func (m *Maglev) Owner(key string) (id string, ok bool) {
	return m.ids.at(m.Locate(xxh3.HashString(key)))
}

// Owner returns the ID of the node that owns key, which it hashes with xxh3. ok is false
// if there are no nodes. It does not allocate.
func (m *MultiProbe) Owner(key string) (id string, ok bool) {
	return m.ids.at(m.Locate(xxh3.HashString(key)))
}

// Owner returns the number of the node that owns key, which it hashes with xxh3. ok is
// false if there are no nodes. It does not allocate.
func (j *Jump) Owner(key string) (node int, ok bool) {
	node = j.Locate(xxh3.HashString(key))
	return node, node >= 0
}

// Owner returns the number of the node that owns key, which it hashes with xxh3. ok is
// false if there are no nodes. It does not allocate.
func (a *Anchor) Owner(key string) (node int, ok bool) {
	node = a.Locate(xxh3.HashString(key))
	return node, node >= 0
}

// placedIDs holds the IDs of a placement's nodes, in the caller's order.
type placedIDs []string

func placedIDsOf(nodes []Node) placedIDs {
	ids := make(placedIDs, len(nodes))
	for i, n := range nodes {
		ids[i] = n.ID
	}
	return ids
}

// at returns the ID for a result of Locate.
func (p placedIDs) at(i int) (id string, ok bool) {
	if i < 0 {
		return "", false
	}
	return p[i], true
}
