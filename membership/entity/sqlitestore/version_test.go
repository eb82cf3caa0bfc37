package sqlitestore

import "testing"

// The tests that need a database are in integration/stores, so that this module requires no driver.

func TestVersionsWithTheWALResetBug(t *testing.T) {
	for version, want := range map[string]bool{
		"3.35.0": true, "3.44.5": true, "3.45.1": true, "3.50.6": true, "3.51.2": true,
		"3.44.6": false, "3.50.7": false, "3.51.3": false, "3.51.10": false, "3.53.0": false, "4.0.0": false, "": false,
	} {
		if got := hasWALResetBug(version); got != want {
			t.Errorf("hasWALResetBug(%q) = %v, want %v", version, got, want)
		}
	}
}
