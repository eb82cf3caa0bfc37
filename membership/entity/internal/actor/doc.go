// Package actor runs entities. An [Activation] is one run of a key's server, from its first call
// until it becomes dormant, moves or is killed. A [Pool] starts the activations of a host, limits
// their number, and watches over them.
//
// Methods, views, alarms, the handlers of Kind.Init and timers all pass through the one pipeline in
// pipeline.go, and differ only in their [Style]. The package does not know the state's type, which
// is behind [Program], nor the mode, which is behind commit.Committer.
//
// A call to a method takes these steps, each of which is a method of Activation:
//
//	Invoke      copies the invocation into Activation.run
//	serve       admits or sheds the run, and marks it for the watchdog
//	process     calls the next three, and skips execute for a repeated call
//	prepareRun  loads the state, unless the cached one is fresh enough
//	execute     runs the user code, and encodes the new state
//	commit      passes the run to the committer, which may hold the reply
//	release     wakes the watchers and returns the reply, once the state is committed
//
// timeout.go applies the kind's time limit, and watchdog.go and deactivate.go kill code that ignores it.
// delivery.go adds the steps of a message or an alarm, which backlog.go lets calls overtake.
//
// # Concurrency
//
// A call to an active entity does not use the pool, and no lock is held while user code runs.
// Pool.mu is held while the table is called. The table calls [Activation.Deactivate], so
// Activation.mu is taken after both; it is held only to take the lock of abandonedRuns. That and the
// locks of the watchers and of badStates are leaves.
package actor
