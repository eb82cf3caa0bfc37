//go:build (postgres || mysql) && linux

package stores_test

import (
	"fmt"
	"testing"
)

// checkFixtures loads a dump of each fixture into a new database, and opens it both as it is and after the
// migrations.
func checkFixtures(t *testing.T, m migrationTarget, file string) {
	for _, f := range fixtures {
		for _, migrate := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,migrate=%t", f.dir, migrate), func(t *testing.T) {
				db, _ := m.create(t)
				db.SetMaxIdleConns(0) // a dump changes the settings of its session
				execute(t, db, f.read(t, file))
				db.SetMaxIdleConns(16)
				if migrate {
					must(t, m.migrate(db))
				}
				f.check(t, file, m.open(t, db))
			})
		}
	}
}
