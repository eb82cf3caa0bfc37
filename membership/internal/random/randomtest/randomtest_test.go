package randomtest_test

import (
	"crypto/rand"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
)

// choices returns a choice of each kind.
func choices() string {
	order := []int{1, 2, 3, 4, 5, 6, 7, 8}
	random.Shuffle(order)
	return fmt.Sprint(rand.Text(), random.New().Uint64(), random.N(time.Hour), order)
}

func TestSeedFixesTheChoices(t *testing.T) {
	play := func(seed uint64, otherDraws int) (got string) {
		synctest.Test(t, func(t *testing.T) {
			randomtest.Fix(t, seed)
			for range otherDraws {
				random.Uint64()
			}
			got = choices()
			if choices() == got {
				t.Error("the choices repeat within one run")
			}
		})
		return got
	}

	want := play(1, 0)
	if got := play(1, 3); got != want {
		t.Errorf("after the draws of another function, the seed chose %s, want %s", got, want)
	}
	if play(2, 0) == want {
		t.Error("another seed made the same choices")
	}
	if play(1, 0); choices() == want {
		t.Error("the seed outlasts its test")
	}
}
