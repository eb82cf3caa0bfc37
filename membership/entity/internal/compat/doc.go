// Package compat holds the code that only wrappers, the stores of other modules, and databases without the
// status columns need. To understand a host on one of this module's stores with a current schema, skip it.
// Package entity connects it to the other parts, none of which imports it.
//
// [OpenQueue] gives a queue its compatibility adapter:
//
//   - adapter.go changes the rows of an entity.LeaseStore, in which marks hold the statuses. sweep.go finds them in the
//     order of Due, past the rows of other hosts, and ages.go estimates their ages.
//   - claims.go serves a store that has only Claim. That store chooses the rows and their backoff.
//   - recorder.go and errorlog.go keep the errors of parked rows, for which there is no column.
//
// The other files make up for what the exported interfaces do not show. probe.go tests a store's leases, trace.go finds
// the store behind a wrapper, reader.go chooses between a wrapper's Load and Fetch, editor.go stands in for an
// entity.QueueEditor, and copystatus.go copies the columns that an entity.BulkStore omits.
//
// Package store defines marks, and package queue defines headers and the floor.
//
// No lock is held during a call to the store.
package compat
