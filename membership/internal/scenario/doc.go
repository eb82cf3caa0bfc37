// Package scenario holds the tests that observe real nodes of package membership through its public
// API: the seeded schedules, and the fixed scenarios of pools, casts and logs that share their observers.
//
// The observers check the readiness probe of package clusterhttp, which imports membership. Among the
// tests of membership, that import would make the go command compile every package between the two again.
package scenario
