package membership_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// In the JavaScript library, the ring points of one ID would map to two addresses.
func TestDuplicateNodeIDIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a, b := start(t, network, "a"), start(t, network, "b", "a:7022")
		defer a.Close()
		defer b.Close()
		time.Sleep(5 * time.Second)

		dup, err := membership.Start(t.Context(), membership.Config{
			ID: "b", Addr: "elsewhere:7022", Cookie: cookie, Network: network.Host("elsewhere"),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer dup.Close()
		if err := dup.Meet(t.Context(), "a:7022"); err == nil || !strings.Contains(err.Error(), `another process is node "b"`) {
			t.Errorf("a second b meets a: %v", err)
		}
		if err := dup.Meet(t.Context(), "b:7022"); err == nil {
			t.Error("b meets itself")
		}
		time.Sleep(5 * time.Second)
		if told := events(dup, membership.Clash); len(told) != 1 || !dup.Alone() {
			t.Errorf("the duplicate emitted %d Clash events; standalone: %t", len(told), dup.Alone())
		}
		if m, _ := a.Member("b"); m.Addr != "b:7022" || m.Status != membership.StatusAlive {
			t.Errorf("a lists b as %+v", m)
		}
	})
}

// The seed of a duplicate may be the very node whose ID it has, for example if both were
// started with the same configuration.
func TestDuplicateThatDialsOriginalReportsClash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a")
		defer a.Close()
		dup, err := membership.Start(t.Context(), membership.Config{
			ID: "a", Addr: "elsewhere:7022", Cookie: cookie, Network: network.Host("elsewhere"), Join: []string{"a:7022"},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer dup.Close()
		time.Sleep(5 * time.Second)
		if told := events(dup, membership.Clash); len(told) != 1 {
			t.Errorf("the duplicate emitted %d Clash events, want 1", len(told))
		}
	})
}
