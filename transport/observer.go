package transport

import "strings"

// A GuardedService is a [Service] that may be closed to observers.
//
// The name of a keyed server, "$kind/key", contains user data, and its existence shows that the
// key is in use. So the kernel rejects an observer's request to such a name with [ErrDenied],
// in the same way whether no service has the name or the service does not admit observers.
type GuardedService interface {
	Service

	// AdmitsObservers reports whether the service handles any request of a [RoleObserver]. It
	// must not block.
	AdmitsObservers() bool
}

// hiddenFromObservers reports whether an observer must not learn that s, which may be nil, is the
// service of name. The decision cannot be left to s: a full mailbox or a slow reply would reveal it.
func hiddenFromObservers(name string, s Service) bool {
	kind, _, keyed := strings.Cut(name, "/")
	if !keyed || len(kind) < 2 || kind[0] != '$' {
		return false
	}
	if guarded, ok := s.(GuardedService); ok {
		return !guarded.AdmitsObservers()
	}
	return s == nil
}
