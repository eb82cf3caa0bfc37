//go:build apart

package entity

// virtualActors returns no callers, because Proto.Actor cannot be linked into this build.
func virtualActors() (callers [2][]caller, stop func()) { return callers, func() {} }
