// Package flow holds the flow-control primitives that the parts of an entity host share. Only
// [Throttle] and [HostWait] are safe for concurrent use.
package flow
