// Package bench compares this project with other libraries. Run a comparison with
//
//	go -C bench run ./cmd/compare -only ring
//
// or run individual benchmarks with go -C bench test -bench . ./... . Benchmarks that
// need two processes start a second copy of the same program.
//
// The measurements and their goals are in internal/ring, clock, transport, entity,
// replicated and membership. To add a library, write an adapter and list it in All: in internal/peer
// for rings, or in internal/system for messaging. Clusters are compared only with
// memberlist, which internal/member runs.
//
// Command cmd/record and package clients test hashring/compat against other programs.
//
// This module is outside the workspace, so that the compared libraries do not raise the
// dependency versions of the other modules. It needs Go 1.27.4, because francis does.
package bench
