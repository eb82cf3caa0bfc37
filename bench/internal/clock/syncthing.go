package clock

import (
	"fmt"
	"time"

	"github.com/syncthing/syncthing/lib/protocol"
	"google.golang.org/protobuf/proto"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/vectorclock"
)

const (
	// syncthingTable holds the single operations beside Syncthing's version vector.
	syncthingTable = "syncthing"

	syncthingName = "Syncthing"
	syncthingNote = "protocol.Vector with its protocol buffers; 64-bit IDs, no timestamps"
)

// replicaSizes are the numbers of actors in the comparisons with Syncthing.
var replicaSizes = [3]int{3, 5, 20}

// syncthingWorks lists the single operations. They have no goals.
func syncthingWorks(env report.Env) []report.Work {
	var ws []report.Work
	for _, n := range replicaSizes {
		for _, work := range []string{compareConcurrent, incrementOwn, mergeNothing, mergeHalf, build, encode, unmarshal, decodeCold} {
			ws = append(ws, againstSyncthing(env, work, n))
		}
	}
	return ws
}

func againstSyncthing(env report.Env, work string, n int) report.Work {
	name := fmt.Sprintf("%s, %d entries, against Syncthing", work, n)
	run := func() ([]report.Row, error) {
		both := measure.Collected(plan(env), []measure.Contender{
			{Name: "vectorclock", Run: loop[vectorclock.Clock](&timedCalls{}, work, n)},
			{Name: syncthingName, Run: loop[protocol.Vector](syncthingCalls{}, work, n)},
		})
		row := report.NewRow(name, "ns")
		row.Add(ours, "", both[0])
		row.Add(library, syncthingNote, both[1])
		row.Against(0, both[0], both[1:])
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.NoGoal}, Table: syncthingTable}
}

// timedCalls is [oursCalls], but reads the system clock for each increment, as Syncthing does.
type timedCalls struct{ oursCalls }

func (t *timedCalls) increment(c *vectorclock.Clock, a actor, _ int64) {
	t.oursCalls.increment(c, a, time.Now().UnixMicro())
}

func (t *timedCalls) repeat(c *vectorclock.Clock, a actor, times int) {
	for range times {
		t.increment(c, a, 0)
	}
}

// syncthingCalls adapts Syncthing's version vector. An increment raises a count to at least
// the Unix time in seconds, so its counts differ from those of the other contenders.
type syncthingCalls struct{}

func (syncthingCalls) load(es []entry) protocol.Vector {
	counters := make([]protocol.Counter, len(es))
	for i, e := range es {
		counters[i] = protocol.Counter{ID: protocol.ShortID(e.id), Value: e.count}
	}
	return protocol.Vector{Counters: counters}
}

func (syncthingCalls) clone(dst, src *protocol.Vector) { *dst = src.Copy() }

func (syncthingCalls) increment(v *protocol.Vector, a actor, _ int64) {
	*v = v.Update(protocol.ShortID(a.id))
}

func (syncthingCalls) repeat(v *protocol.Vector, a actor, times int) {
	for range times {
		*v = v.Update(protocol.ShortID(a.id))
	}
}

// merge always reports no change. Syncthing's Merge has no such result, and computing one
// would add to its time.
func (syncthingCalls) merge(v, o *protocol.Vector) (changed bool) {
	*v = v.Merge(*o)
	return false
}

func (syncthingCalls) compare(v, o *protocol.Vector) vectorclock.Ordering {
	switch v.Compare(*o) {
	case protocol.Equal:
		return vectorclock.Equal
	case protocol.Lesser:
		return vectorclock.Before
	case protocol.Greater:
		return vectorclock.After
	}
	return vectorclock.Concurrent
}

func (syncthingCalls) count(v *protocol.Vector, a actor) uint64 {
	return v.Counter(protocol.ShortID(a.id))
}

func (syncthingCalls) appendTo(dst []byte, v *protocol.Vector) []byte {
	dst, err := proto.MarshalOptions{}.MarshalAppend(dst, v.ToWire())
	if err != nil {
		panic(err) // the message has only integers
	}
	return dst
}

func (syncthingCalls) decode(dst *protocol.Vector, data []byte) error {
	// The type of the message is internal to Syncthing, so an empty vector provides one.
	message := new(protocol.Vector).ToWire()
	if err := proto.Unmarshal(data, message); err != nil {
		return err
	}
	*dst = protocol.VectorFromWire(message)
	return nil
}

func (s syncthingCalls) unmarshal(dst *protocol.Vector, data []byte) error {
	return s.decode(dst, data)
}
