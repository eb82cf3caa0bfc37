// The tests in this directory use the public API on simulated clusters, and so cover most of the
// packages under internal. Those packages test only their own rules and data structures.
//
// # Fixtures
//
// A fixture runs its test in a synctest bubble, where elapse advances the fake clock. Its nodes are
// named n1, n2 and so on. The general fixtures are in the files fixture_*_test.go.
//
// A bank hosts accounts, and serves the tests of methods, messages and alarms. A call or a message
// deposits an amount, and an alarm adds alarmCredit, so a balance shows which runs have committed.
// The hooks onDeposit and onAlarm delay, fail or count the runs, and a faultyStore does the same
// for the operations of the store.
//
//	withBank          in one mode
//	withBanks         in memory mode, and in store mode
//	withPaths         in store mode: natively, and through the compatibility adapter
//	withQueues        one host: with a store that leases rows, and with one that only claims them
//	withSeparated     three hosts that share a store, but cannot reach each other
//	withMemoryBank    three hosts in memory mode, with keys on two of them
//	withParcel        a host that holds undelivered messages in memory
//	withDormantBank   a key that has just become dormant
//	withDocumentBank  a kind with Kind.Document
//
// A fixture hosts tallies, and serves the tests of activation, handoff and failover. Each update
// adds 1. The handlers exist in two models: as events of Kind.Init, and as methods.
//
//	withFixture       with the events of Kind.Init
//	inBothModes       the same on two hosts, in each mode
//	withVariants      for each of the given models and modes
//	withCluster       for one model, on a cluster that the test configures
//	withLinks         each host has its own link to the store, which can fail
//
// Three fixtures have their own kinds:
//
//	withDeployment    successive releases of one program; withDeployments runs both modes
//	withShop          orders whose handlers call prices
//	withTimers        many idle kinds that share a store
//
// # Files
//
// These are the main test files of each internal package, without the suffix _test.go:
//
//	actor          entity, lifecycle, isolation, timeout, crash*, backlog, wake, watch
//	admin          admin*, store_admin, erase, pages, restore, rewrite*
//	commit         method, state_cache, stale_state, dormant, stateless, document
//	compat         store_wrapper, capabilities, last_error, copystatus
//	dedup          request_id, request_table, reply_retention, alarm_id
//	gate, pause    delivery_limits, alarm_batches, parking
//	handoff, keys  handoff*, failover, fork, shutdown, drain_handlers, member_removal
//	health, store  store_health, store_identity, store_latency, store_clock, store_mismatch
//	outbox         outbox, delivery, memory_delivery, scheduler, holds, rests, lease_*, polling
//	route          client, conflicts, errors
//
// The files schedule_test.go and schedule_*_test.go combine these features in seeded schedules of
// faults and planned changes; see docs/internals/testing.md.
package entity_test
