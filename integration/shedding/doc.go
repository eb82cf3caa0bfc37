// Package shedding has only tests. They draw workloads from seeds, and run each on the fake clock, with and without
// load shedding. Judge every change of the rule by them, on seeds that you have not tuned on:
//
//	go test -v ./integration/shedding -first-seed 15001 -seeds 200
//
// Neither of their properties holds without exception, so they bound the share of the workloads that violate each. Add
// no special case for one seed. Runs are not exactly repeatable, because goroutines that wake together run in any order.
package shedding
