package store

import (
	"context"
	"testing"
)

// A lateTable is a table that a migration creates, and that counts the checks for it.
type lateTable struct {
	RequestTable
	exists bool
	checks int
}

func (t *lateTable) Exists() bool {
	t.checks++
	return t.exists
}

func TestMissingRequestTableIsCheckedUntilItExists(t *testing.T) {
	table := new(lateTable)
	r := &Requests{table: table}
	if !r.Missing() {
		t.Error("the table is not missing before the migration")
	}
	locate := func(_ context.Context, at Location) (Location, error) { return at, nil }
	if wrapper := (&Requests{table: table, wrapper: locate}); wrapper.Missing() {
		t.Error("a wrapper misses a table that it would not use")
	}
	table.exists, table.checks = true, 0
	for range 2 {
		if missing := r.Missing(); missing || table.checks != 1 {
			t.Errorf("after the migration: got %t and %d checks, want false and 1", missing, table.checks)
		}
	}
}
