package roster

// A LocalStore is embedded in a store that no other machine can open, so that all instances in its
// registry are on this one. Package service recognizes such a store without linking its package.
type LocalStore struct{ owner any }

// NewLocalStore returns the value that owner, a pointer to a store, embeds.
func NewLocalStore(owner any) LocalStore { return LocalStore{owner} }

func (l LocalStore) localOwner() any { return l.owner }

// IsLocal reports whether store embeds a [LocalStore] of its own. It is false for a wrapper of such a
// store, which may keep the registry elsewhere.
func IsLocal(store any) bool {
	local, ok := store.(interface{ localOwner() any })
	return ok && local.localOwner() == store
}
