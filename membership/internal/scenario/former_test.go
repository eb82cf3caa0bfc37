package scenario_test

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

func TestCastsToAFormerMemberAreDropped(t *testing.T) {
	failures := map[string]func(*world){
		"stopped": func(w *world) { w.Node("n3").Close() },
		"killed":  func(w *world) { w.Kill("n3") },
		"silent":  func(w *world) { w.Partition("n3") },
	}
	remove := func(id string) func(*world) {
		return func(w *world) { w.ok("remove", w.Node("n2").Remove(w.Context(), id)) }
	}
	exits := []struct {
		name, sender string
		do           func(*world)
	}{
		{"it is removed", "n1", remove("n3")},
		{"it is removed under a client", "web", remove("n3")},
		{"the sender is removed", "n1", remove("n1")},
		{"the sender leaves", "n1", func(w *world) { w.leave("n1") }},
	}
	for name, fail := range failures {
		for _, exit := range exits {
			for _, delay := range []time.Duration{time.Millisecond, time.Minute} {
				t.Run(name+"/"+exit.name+"/"+delay.String(), func(t *testing.T) {
					observed(t, 3, noDisk, func(w *world, a *audience) {
						a.observe(w.AddClient("web"))
						w.WaitAgree()
						sender := a.latest[exit.sender]
						fail(w)
						elapse(delay)
						w.ok("cast", sender.cast("n3", 0, time.Second))
						exit.do(w)
						elapse(time.Minute)

						sender.checkCasts()
						if n := sender.Kernel().Stats().QueuedCasts; n != 0 {
							w.Errorf("%d casts are queued", n)
						}
						if err := sender.cast("n3", 0, time.Second); !errors.Is(err, transport.ErrUnknownNode) {
							w.Errorf("a later cast: got %v, want ErrUnknownNode", err)
						}
					})
				})
			}
		}
	}
}
