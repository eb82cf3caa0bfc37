package route

// A Starter starts the dormant entity of a key on this node, if that needs no wait. It reports whether it did.
type Starter func(key string) bool

// SetStarter lets calls start local entities without asking the host's server, until remove is called.
//
// The next host of the kind may set its starter before the previous host has called remove, so remove
// clears only its own.
func (r *Router) SetStarter(start Starter) (remove func()) {
	r.starter.Store(&start)
	return func() { r.starter.CompareAndSwap(&start, nil) }
}

// startLocal reports whether it has started the entity of key at owner.
func (r *Router) startLocal(owner Host, key string) bool {
	start := r.starter.Load()
	return start != nil && owner.ID == r.cluster.ID() && (*start)(key)
}
