// Package store implements the command store, which creates, reads, writes and backs up a replicated store.
package store
