// Package vectorclocktest checks that a vector clock implementation obeys the algebraic
// laws of vector clocks: for example, that comparison is a partial order and that
// merging is commutative, associative and idempotent. It works with package
// vectorclock, a wrapper around it, or any other clock type described by an
// [Implementation].
//
// Call [Check] from a test to run random sequences of operations and report every law
// that is violated. [Broken] checks one law against one sequence, for use with a fuzzer
// or a property-testing library that generates and shrinks its own inputs.
package vectorclocktest
