package meeting_test

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/eviction"
	"github.com/clusterluck/clusterluck/membership/internal/meeting"
	"github.com/clusterluck/clusterluck/membership/internal/mesh"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/replica/replicatest"
)

// start starts a meeting of node a with b, over a link on which no Hello has arrived.
func start(m *meeting.Meeting, out *effect.Output) (*meeting.List, *mesh.Peer) {
	r := replicatest.New("a", "a")
	links := mesh.New(mesh.Config{Period: time.Second, Limit: 16}, r, eviction.NewAbsences(eviction.Config{}, r), nil)
	links.LinkUp(replicatest.Start, "b", new(effect.Output))
	l := meeting.NewList(time.Second, r, links)
	l.Start(replicatest.Start, []*meeting.Meeting{m}, out)
	return l, links.Peer("b")
}

func TestUnansweredMeetingIsRepeatedAndFails(t *testing.T) {
	var out effect.Output
	l, _ := start(&meeting.Meeting{Ticket: 7, Node: "b"}, &out)
	for !l.Deadline().IsZero() {
		l.Tick(l.Deadline(), &out)
	}
	if want := []effect.Done{{Ticket: 7, Err: effect.ErrNoAnswer}}; len(out.Sends) != 10 || !slices.Equal(out.Done, want) {
		t.Errorf("got %d messages and the results %v, want 10 and %v", len(out.Sends), out.Done, want)
	}
}

// The reply to the Hello may be the node's exit from the peer's ring, which must precede the Meet.
func TestAutomaticMeetingWaitsForTheHello(t *testing.T) {
	var out effect.Output
	l, peer := start(&meeting.Meeting{Ticket: 7, Node: "b", Auto: true}, &out)
	if len(out.Sends) > 0 {
		t.Fatalf("sent %T before the peer's Hello", out.Sends[0].Msg)
	}
	peer.NoteHello(message.Identity{})
	l.Resume(replicatest.Start, "b")
	l.Tick(replicatest.Start, &out)
	if len(out.Sends) != 1 || !out.Sends[0].Msg.(*message.Meet).Auto {
		t.Errorf("sent %v after the Hello, want one automatic Meet", out.Sends)
	}
}
