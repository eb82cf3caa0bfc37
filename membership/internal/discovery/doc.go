// Package discovery finds the addresses of a node's seeds: literal addresses, DNS names and
// SRV records. It also finds the node's own address: see [Here] and [Subnet].
//
// A [Finder] looks up each seed independently, so that one slow name does not delay the
// others. While the node lacks members it repeats the lookups with exponential backoff.
// Afterward it continues at a slow pace, so that clusters that formed separately find each
// other. It never gives up: a name without an address, or an address without a listener, is
// normal while a cluster starts.
//
// # Kubernetes
//
// The name of a headless service has one address for each pod. The service must set
// publishNotReadyAddresses, or pods that become ready only after joining would wait for each
// other. If it has a port named clusterluck, the seed can be "srv:" followed by the service's
// name, without a port.
package discovery
