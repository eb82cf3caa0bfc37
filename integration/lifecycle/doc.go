// Package lifecycle has only tests. They record how each kind of work fares in each stop, drain and restart, as
// tables in testdata/behavior. A change of behavior then shows as a changed row, whether or not anyone has
// thought of that combination.
//
// The tests use only the public API and the fake clock, so that they also run against a release.
// docs/internals/stops.md explains how to record and compare the tables.
//
// The rows are compared exactly, so they must not depend on chance. chance_test.go fixes the IDs and the
// jitter, and keeps events from sharing an instant. Pass each duration of new work through the function
// skewed, as sleep does, and repeat a new row with -count 100.
//
// # Columns
//
//   - time, error: The length of the operation in seconds, and its error. "then time" and "then error"
//     describe the signal that follows it.
//   - finished, lost: The jobs that were accepted before the operation, and have or have not reached their
//     end. A call that fails counts as lost.
//   - left: The jobs that were unfinished when a drain or a leave returned.
//   - finished later, lost later: The same for the jobs of senders that continue during the operation.
//   - refused: The jobs whose senders got an error instead.
//   - logged: Whether a warning has named a server.
//   - OnStop: The number of those functions that had returned when the operation did.
//   - reports: Whether the server has accepted a request from the function.
//   - unfinished: The number of requests that Cluster.Close would have logged.
package lifecycle
