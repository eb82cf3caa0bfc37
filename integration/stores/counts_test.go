//go:build linux && (postgres || mysql)

package stores_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// checkCostOfCounts counts and lists a backlog of two sizes. The function grow adds the overdue messages with the
// numbers from first to last, and rowsRead returns the rows and index entries that a function reads.
func checkCostOfCounts(t *testing.T, s entity.Store, grow func(first, last int), rowsRead func(func()) int) {
	admin := entity.StoreAdmin{Store: s}
	inspect := func() {
		kinds, err := admin.Stats(t.Context())
		must(t, wantCount(len(kinds), 1, err))
		rows, err := admin.Pending(t.Context(), "kind", 20)
		must(t, wantCount(len(rows), 20, err))
	}
	var size int
	costAt := func(next int) int {
		grow(size+1, next)
		size = next
		began := time.Now()
		cost := rowsRead(inspect)
		t.Logf("%d rows: read %d in %v", size, cost, time.Since(began))
		return cost
	}
	small := costAt(testenv.Size(15_000, 60_000, 60_000))
	large := costAt(testenv.Size(30_000, 120_000, 600_000))
	if small == 0 || large > small+small/10 {
		t.Errorf("read %d rows of the large backlog, and %d of the small one, want about as many", large, small)
	}
}
