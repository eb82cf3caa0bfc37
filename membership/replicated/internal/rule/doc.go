// Package rule holds the decisions of a replicated store: rules 3, 4, 13, 15, 19, 21 and 23 of docs/internals/replicated.md,
// which also defines the terms.
//
// It has no I/O, clock or lock. The store and its model each gather the facts, call these functions, and
// execute the verdict, so the model checks the rules that the store runs.
package rule
