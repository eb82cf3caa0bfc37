// Package roster holds the format of the record in which the instances of a service list themselves,
// and the rules by which they judge each other's entries. It does no I/O and compares no clocks.
// docs/internals/protocol.md specifies both.
package roster
