// Package cli holds the helpers that all commands share: exit codes, color, tables and
// file writes. It does not depend on package membership.
package cli
