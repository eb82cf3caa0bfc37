package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// answersIn limits a meeting with a node that stops. One that is just leaving asks for a retry, a probe interval later.
	answersIn = 1200 * time.Millisecond

	// leavesIn limits a Leave among members that leave too. Each announcement is repeated after half a probe interval.
	leavesIn = 1200 * time.Millisecond
)

// Newcomers arrive at any moment of another node's stop.
func TestSchedulesOfJoinsDuringStops(t *testing.T) {
	runSchedules(t, "stops", testenv.Size[uint64](2, 40, 300), func(s *schedule, w *world) {
		if !s.deploy(w) || !s.settle() {
			return
		}
		for range 4 {
			s.checkJoinDuringStop()
		}
		s.settle()
	})
}

// checkJoinDuringStop stops a service that needs some seconds to finish its work after it has left. One newcomer
// meets it, and another, which may be a client, has it as its first seed. Neither may wait for it.
func (s *schedule) checkJoinDuringStop() {
	member, name := pick(s.dice, s.routing()...), fmt.Sprint(len(s.did))
	stopper, stop, stopped := s.startSlowStopper("stopper"+name, member)
	delay := pick(s.dice, time.Duration(s.dice.IntN(20))*time.Millisecond, time.Second, slowStop-time.Duration(s.dice.IntN(30))*time.Millisecond)
	seekerConfig := s.outsiderConfig("seeker"+name, "seeker"+name)
	seekerConfig.Join, seekerConfig.Client = []string{stopper.Addr(), member.Addr()}, s.dice.IntN(3) == 0
	s.note("newcomers arrive %v into a stop; client: %t", delay, seekerConfig.Client)

	stop()
	elapse(delay)
	wasOut := stopper.Out()
	if state := stopper.State(); wasOut && !state.Out {
		s.Errorf("the node is out, but its state is %+v", state)
	}
	meeter := s.startOutsider(s.outsiderConfig("meeter"+name, "meeter"+name))
	seeker := s.startOutsider(seekerConfig)

	var arrivals sync.WaitGroup
	arrivals.Go(func() {
		began := time.Now()
		err := meeter.Meet(s.Context(), stopper.Addr())
		if took := time.Since(began); took > answersIn || wasOut && err == nil {
			s.Errorf("Meet of a node that stops returned %v after %v", err, took)
		}
	})
	arrivals.Go(func() {
		if !converges(seeker, 2*answersIn) || !seeker.Ring().Has(member.ID()) {
			s.Errorf("a newcomer whose seed stops has the ring %q", ids(seeker))
		}
	})
	arrivals.Wait()

	s.ok("stop", <-stopped)
	for _, node := range []*membership.Cluster{meeter, seeker} {
		_, _ = node.Leave(s.Context()) // a client cannot
		s.ok("close", node.Close())
	}
	elapse(5 * time.Second)
}

func (s *schedule) startOutsider(config membership.Config) *membership.Cluster {
	node, err := membership.Start(context.Background(), config)
	s.ok("start", err)
	return node
}

// slowStop is the time for which the service of startSlowStopper runs after its signal.
const slowStop = 4 * time.Second

// startSlowStopper runs a service that has joined through member, and leaves when it stops.
func (s *schedule) startSlowStopper(id string, member *observer) (node *membership.Cluster, stop func(), stopped <-chan error) {
	slow := func(_ context.Context, server *genserver.Server) error {
		server.OnStop(func(error) { elapse(slowStop) })
		return nil
	}
	ready, result := make(chan *membership.Cluster, 1), make(chan error, 1)
	config := service.Config{
		Node: s.outsiderConfig(id, id), HTTP: "off", Leave: true,
		Servers: map[string]func(context.Context, *genserver.Server) error{"slow": slow},
		OnReady: func(node *membership.Cluster) { ready <- node },
	}
	config.Node.Join = []string{member.Addr()}

	ctx, stop := context.WithCancel(context.Background())
	go func() { result <- service.Run(ctx, config) }()
	select {
	case node = <-ready:
	case err := <-result:
		s.Fatalf("start %s: %v", id, err)
	}
	elapse(pick(s.dice, 0, 5*time.Second))
	return node, stop, result
}

// All members leave at once, as at the end of a user's test. They may have only just learned of each other.
func TestSchedulesOfJointLeaves(t *testing.T) {
	runSchedules(t, "leaves", testenv.Size[uint64](10, 100, 300), func(s *schedule, w *world) {
		s.size = pick(s.dice, 2, 3, s.size)
		s.seeding = soleSeed
		s.launch(w)
		for deadline := time.Now().Add(settlesIn); !s.isWhole(); elapse(time.Millisecond) {
			if time.Now().After(deadline) {
				s.Fatal("the members have not formed one ring")
			}
		}
		age, closes := pick(s.dice, 0, 0, 200*time.Millisecond, 10*time.Second), s.dice.IntN(3) > 0
		s.note("all %d leave after %v; they close: %t", s.size, age, closes)
		elapse(age)

		var leaves sync.WaitGroup
		for slot := range s.size {
			o, delay := s.at(slot), pick(s.dice, 0, time.Duration(s.dice.IntN(20))*time.Millisecond)
			leaves.Go(func() {
				elapse(delay)
				began := time.Now()
				_, err := o.Leave(s.Context())
				took := time.Since(began)

				// Members that close before they are linked to the node cannot tell it that they have left.
				excused := closes && errors.Is(err, membership.ErrNoAnswer)
				if took > leavesIn || err != nil && !excused || !o.Out() {
					o.errorf("Leave returned %v after %v", err, took)
				}
				if closes {
					_ = o.Close()
				}
			})
		}
		leaves.Wait()
	})
}
