package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A node enters a cluster that has a history, and hands over its data when it exits.
func TestSchedulesOfHandovers(t *testing.T) {
	runSchedules(t, "handovers", testenv.Size[uint64](1, 20, 300), func(s *schedule, w *world) {
		defer s.endHangs()
		if !s.deploy(w) {
			return
		}
		for range 2 {
			for range 3 {
				s.step()
				elapse(pick(s.dice, time.Second, 8*time.Second))
			}
			if !s.settle() {
				return
			}
			s.checkHandover()
		}
		s.settle()
	})
}

// checkHandover lets a node with a zone enter and exit, in any way. The members must record its zone, and
// it must reach each of them while its program handles the exit, however late that is.
func (s *schedule) checkHandover() {
	member, id := pick(s.dice, s.routing()...), fmt.Sprint("keeper", len(s.did))
	entry, exit := pick(s.dice, "meet", "insert"), pick(s.dice, "leave", "removal")
	delay := pick(s.dice, 0, time.Second, 2*time.Minute)
	s.note("%s: %s, then %s; its program is %v late", id, entry, exit, delay)

	config := s.outsiderConfig(id, id)
	config.Zone = "east"
	node := s.startOutsider(config)
	defer node.Close()
	if entry == "meet" {
		s.ok("meet", node.Meet(s.Context(), member.Addr()))
	} else {
		s.ok("insert", member.Insert(s.Context(), membership.Node{ID: id, Addr: node.Addr()}))
	}
	elapse(15 * time.Second)
	for _, o := range s.routing() {
		if m, _ := o.Member(id); m.Zone != config.Zone {
			o.errorf("%s is in the zone %q, want %q", id, m.Zone, config.Zone)
		}
	}

	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Minute)
	defer cancel()
	changes := node.RingChanges(ctx)
	if exit == "leave" {
		_, err := node.Leave(ctx)
		s.ok("leave", err)
	} else {
		s.ok("remove", member.Remove(ctx, id))
	}
	elapse(delay)

	for range changes {
		if !node.Out() {
			continue
		}
		for _, o := range s.routing() {
			// Only the member can know that its server lacks the event.
			if _, err := genserver.Call[int](ctx, node.Kernel(), "app@"+o.ID(), "hand over", 0); !errors.Is(err, transport.ErrNoHandler) {
				s.Errorf("%s cannot reach %s: %v", id, o.ID(), err)
			}
		}
		return
	}
	s.Errorf("RingChanges has not yielded the exit of %s", id)
}
