// Package rollout has only tests. They follow docs/how-to/change-entity-types.md with real processes,
// a SQLite store and the command clusterluck.
package rollout
