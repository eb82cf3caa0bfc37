// Package discovery finds the first members for a node: at addresses that it was
// given, or that DNS has for a name or a service.
//
// A [Finder] looks up each seed on its own, so that one name without an answer does
// not hold up the others: again and again, with growing pauses, while the node
// misses members, and at a slow pace later, so that clusters that began apart find each other.
// That a name has no address yet, or one where nobody answers, is how a cluster
// starts, and no reason to give up.
//
// # Kubernetes
//
// The name of a headless service has one address for each pod. It must have
// publishNotReadyAddresses set: pods that become ready once they have met would
// otherwise wait for each other. A port of the service that is named clusterluck gives
// the seed "srv:" and the name of the service, which needs no port.
package discovery
