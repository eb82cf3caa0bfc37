package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// firstCallTakes limits a call that needs a new link. It allows for two retries of a dial that has lost a
// tie, and is below the half probe interval after which a handshake gives up its ping.
const firstCallTakes = 300 * time.Millisecond

// spelledHosts are the hosts that a process may advertise in place of its lease's address: a name, the
// wildcards and a subnet. The last four resolve to addresses of the test's machine, so a port identifies the lease.
// On the test's network a handshake keeps its wildcard, as that of an earlier release does, and the connection
// comes from another host than that of the record, as it does through a second interface.
var spelledHosts = []string{"name.example", "", "0.0.0.0", "::", "127.0.0.0/8"}

// firstSpelledPort is the port that is translated to the first lease.
const firstSpelledPort = 20000

// spell returns the Config.Advertise for a lease. It is the same at each restart.
func (d *deployment) spell(lease int) string {
	if d.spelling == 0 {
		return d.leases[lease].addr
	}
	i := rand.New(rand.NewPCG(d.spelling, uint64(lease))).IntN(len(spelledHosts) + 1)
	if i == len(spelledHosts) {
		return d.leases[lease].addr
	}
	return net.JoinHostPort(spelledHosts[i], strconv.Itoa(firstSpelledPort+lease))
}

// unspellLocked returns the address of the lease for which addr stands, or addr itself.
func (d *deployment) unspellLocked(addr string) string {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(text)
	if lease := port - firstSpelledPort; lease >= 0 && lease < len(d.leases) {
		return d.leases[lease].addr
	}
	return addr
}

// TestSchedules has the first three of these checks too, but only after faults.
func TestSchedulesOfAddresses(t *testing.T) {
	runSchedules(t, "addresses", testenv.Size[uint64](2, 40, 300), func(s *schedule, w *world) {
		if !s.deploy(w) || !s.settle() {
			return
		}
		for _, check := range []func(){s.checkFirstCalls, s.checkDuplicate, s.checkMove, s.checkJointRestart, s.checkFirstCalls} {
			check()
		}
		s.settle()
	})
}

// checkFirstCalls checks that a client and a member call all members promptly once their idle links have closed.
func (s *schedule) checkFirstCalls() {
	elapse(45 * time.Second)
	members := s.routing()
	if len(members) == 0 {
		return
	}
	s.note("first calls")
	s.checkPrompt([]*observer{s.latest["web"], pick(s.dice, members...)}, members)
}

// checkPrompt makes each sender call each receiver, all at once.
func (s *schedule) checkPrompt(senders, receivers []*observer) {
	var calls sync.WaitGroup
	for _, from := range senders {
		for _, to := range receivers {
			calls.Go(func() {
				began := time.Now()
				_, err := genserver.Call[string](s.Context(), from.Kernel(), "id@"+to.ID(), "id", struct{}{})
				if took := time.Since(began); err != nil || took > firstCallTakes {
					from.errorf("the first call of %s at %s took %v: %v", to.ID(), to.config.Advertise, took, err)
				}
			})
		}
	}
	calls.Wait()
}

// checkJointRestart restarts all members from their disks after a crash. Each then has live records of the
// others' previous processes, and checks their handshakes for duplicates.
func (s *schedule) checkJointRestart() {
	if !s.disks {
		return
	}
	s.note("joint restart")
	elapse(10 * time.Second) // the records are saved
	members := s.routing()
	s.stopCluster("kill")
	for i, o := range members {
		members[i] = s.replace(o, "same address")
	}
	s.checkPrompt(members[:1+s.dice.IntN(len(members))], members)
	s.awaitOneRing()
}

// checkDuplicate starts a second process with a member's ID. Its seed must refuse it, with or without a link
// to that member.
func (s *schedule) checkDuplicate() {
	members := s.routing()
	if len(members) < 2 {
		return
	}
	s.dice.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	original, seed := members[0], members[1]
	unlinked := func(o *observer) bool {
		p, _ := o.Kernel().Peer(original.ID())
		return o != original && !p.Connected
	}
	if i := slices.IndexFunc(members, unlinked); i >= 0 {
		seed = members[i]
	}

	// A wildcard with the original's port is the same setting on another machine.
	_, port, _ := net.SplitHostPort(original.Addr())
	config := s.outsiderConfig(original.ID(), fmt.Sprint("twin", len(s.did)))
	config.Join, config.Advertise = []string{seed.Addr()}, pick(s.dice, "", ":"+port, "[::]:"+port, original.config.Advertise)
	s.note("duplicate of %s at %q, through %s", original.ID(), config.Advertise, seed.ID())
	twin, err := membership.Start(context.Background(), config)
	s.ok("start the duplicate", err)
	defer twin.Close()

	elapse(firstCallTakes)
	if err := twin.CheckRouting(); !errors.Is(err, membership.ErrDuplicateID) || !twin.Alone() {
		seed.errorf("it has not refused the duplicate of %s, whose CheckRouting returns %v", original.ID(), err)
	}
	s.checkPrompt([]*observer{seed}, []*observer{original})
}

// outsiderConfig returns the settings of a process without a disk or seeds, which is in no slot and has no observer.
func (s *schedule) outsiderConfig(id, host string) membership.Config {
	member := s.at(0).config
	return membership.Config{
		ID: id, Addr: host + ":7022", Cookie: member.Cookie, MeshLimit: member.MeshLimit,
		Network: deployedNetwork{s.Network().Host(host), s.deployment, 0},
	}
}

func TestSpellingDoesNotDelayAFirstCallThroughARelay(t *testing.T) {
	firstCall := func(spelling uint64) (took time.Duration) {
		d := newDeployment(soleSeed, 5, 1)
		d.spelling = spelling
		configure := func(c *membership.Config) {
			c.Dir = ""
			d.configure(c)
		}
		bubble(t, clustertest.Config{Node: configure}, 5, func(w *world) {
			web := w.AddClient("web")
			w.WaitAgree()
			elapse(time.Minute)
			for _, node := range w.Nodes() {
				if p, _ := web.Kernel().Peer(node.ID()); p.Connected {
					continue
				}
				w.Network().Cut("web", node.ID())
				began := time.Now()
				_, err := genserver.Call[string](w.Context(), web.Kernel(), "id@"+node.ID(), "id", struct{}{})
				w.ok("call", err)
				took = max(took, time.Since(began))
			}
		}, serveID)
		return took
	}

	plain := firstCall(0)
	for spelling := uint64(1); spelling <= 3; spelling++ {
		if got := firstCall(spelling); plain == 0 || got > plain+100*time.Millisecond {
			t.Errorf("with spelling %d, a first call takes %v, and %v with plain addresses", spelling, got, plain)
		}
	}
}
