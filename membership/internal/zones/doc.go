// Package zones finds the zones of a ring that are probably misspellings of each other. The command ringbench, which
// does not depend on this module, has a copy.
package zones
