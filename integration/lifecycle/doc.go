// Package lifecycle has only tests. They record how each kind of work fares in each stop, drain and restart, as
// tables in testdata/behavior. A change of behavior then shows as a changed row, whether or not anyone has
// thought of that combination.
//
// The tests use only the public API and the fake clock, so that they also run against a release.
// docs/internals/stops.md explains the columns, and how to record and compare the tables.
package lifecycle
