package membership_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

func TestRingWarnsBeforeItsIDsRunOut(t *testing.T) {
	if testing.Short() {
		t.Skip("inserts 65,536 nodes")
	}
	testenv.SkipUnderRace(t, "inserts 65,536 nodes")
	const limit = 65_536

	standalone(t, 2, func(w *world) {
		n := w.Node("n1")
		w.ok("configure", n.Configure(w.Context(), membership.Settings{Layout: membership.Layout{Points: 1}}))
		taken := 3 // by n1, the ring's ID and its settings
		fillTo := func(total int) error {
			var nodes []membership.Node
			for i := taken; i < total; i++ {
				nodes = append(nodes, node("x"+strconv.Itoa(i), 1))
			}
			err := n.Insert(w.Context(), nodes...)
			if err == nil {
				taken = total
			}
			return err
		}

		for want, total := range []int{limit*3/4 - 1, limit * 3 / 4} {
			w.ok("insert", fillTo(total))
			if got := events(n, membership.Crowded); len(got) != want {
				w.Errorf("with %d IDs taken, got the Crowded events %+v, want %d", total, got, want)
			}
		}

		w.ok("insert up to the limit", fillTo(limit))
		w.ok("remove", n.Remove(w.Context(), "x100")) // its ID stays taken
		if err := fillTo(limit + 1); !errors.Is(err, membership.ErrFull) {
			w.Errorf("Insert beyond the limit = %v, want ErrFull", err)
		}
		if err := w.Node("n2").Meet(w.Context(), "n1:7022"); !errors.Is(err, membership.ErrFull) {
			w.Errorf("Meet with a full ring = %v, want ErrFull", err)
		}
		w.ok("insert a known ID", n.Insert(w.Context(), node("x100", 1)))
	})
}
