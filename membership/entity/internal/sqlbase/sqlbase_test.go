package sqlbase

import (
	"testing"
)

// Existing rows are found by this hash, so it must never change.
func TestRowIDIsStable(t *testing.T) {
	const want = "c9ac8264157149387f94096d4aaab13ac833cfc27ae7fa6536abd4cf56f94eed" // printf '\0\0\0\0\0\0\0\4cartuser:42' | sha256sum
	if got := AlarmID("cart", "user:42"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
