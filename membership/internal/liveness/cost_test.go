package liveness_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

// pair returns two detectors that watch each other, and a function that makes each probe
// the other once.
func pair() (a, b *liveness.Detector, round func()) {
	now := epoch
	rng := rand.New(rand.NewPCG(1, 1))
	a = liveness.New(now, liveness.Config{}, liveness.Rec{Node: "a"}, rng)
	b = liveness.New(now, liveness.Config{}, liveness.Rec{Node: "b"}, rng)
	var out, answer liveness.Output
	for _, d := range [][2]*liveness.Detector{{a, b}, {b, a}} {
		d[0].Learn(now, d[1].Self(), &out)
		d[0].Watch(d[1].Self().Node)
		d[0].Up(now, d[1].Self().Node, &out)
	}
	return a, b, func() {
		for _, d := range [][2]*liveness.Detector{{a, b}, {b, a}} {
			now = d[0].Deadline()
			out.Sends = out.Sends[:0]
			d[0].Tick(now, &out)
			for _, ping := range out.Sends {
				answer.Sends = answer.Sends[:0]
				d[1].Receive(now, d[0].Self().Node, ping.Msg, &answer)
				d[0].Receive(now, d[1].Self().Node, answer.Sends[0].Msg, &out)
			}
		}
	}
}

// Probing is the only work of an idle cluster, so it must be cheap.
func TestIdleRoundAllocatesOnlyMessages(t *testing.T) {
	_, _, round := pair()
	const messages = 4 // two pings and two acks
	if n := testing.AllocsPerRun(1000, round); n > messages {
		t.Errorf("%v allocations for %d messages", n, messages)
	}
}

func BenchmarkIdleRound(b *testing.B) {
	_, _, round := pair()
	b.ReportAllocs()
	for b.Loop() {
		round()
	}
}

// A simulation has 10,000 members, each with 8 links, that share the records. The
// rest of each detector must fit in 4 KiB, or about 40 MB in all.
func TestIdleDetectorIsSmall(t *testing.T) {
	const n, links, most = 1000, 8, 4 << 10
	rng := rand.New(rand.NewPCG(1, 1))
	var recs merkle.Map[*liveness.Rec]
	for i := range n {
		r := liveness.Boot(epoch, liveness.Rec{Node: fmt.Sprint("n", i)}, rng)
		recs.Set(&r)
	}
	all := slices.Collect(recs.All())
	detectors := make([]*liveness.Detector, n)
	before := testenv.Heap()
	for i, r := range all {
		d := liveness.New(epoch, liveness.Config{}, *r, rng)
		d.Restore(&recs)
		d.Resize(n)
		var out liveness.Output
		for j := range links {
			node := all[(i+j+1)%n].Node
			d.Watch(node)
			d.Up(epoch, node, &out)
		}
		now := epoch
		for range 20 { // about three calls a second
			out.Sends = out.Sends[:0]
			d.Tick(now, &out)
			for _, s := range out.Sends {
				if ping, ok := s.Msg.(*liveness.Ping); ok {
					d.Receive(now, s.To, &liveness.Ack{Seq: ping.Seq, Reach: true}, &out)
				}
			}
			now = d.Deadline()
		}
		detectors[i] = d
	}
	if each := (testenv.Heap() - before) / n; each > most {
		t.Errorf("a detector takes %d bytes, more than %d", each, most)
	} else {
		t.Logf("a detector takes %d bytes", each)
	}
	runtime.KeepAlive(detectors)
}

// sparse runs a cluster with 8 links per member for the duration most, and kills some
// members along the way. It returns the world, and a description of any remaining
// disagreement.
func sparse(members, kill int, most time.Duration) (*world, string) {
	w := newWorld(1)
	w.sparse = true
	w.converged(members)
	for i := range kill {
		w.in(most*time.Duration(i)/time.Duration(kill+1), func() { w.crash(w.procs[(i*members+members/2)/kill]) })
	}
	w.pass(most)
	return w, w.disagreement()
}

// Gossip about a crash travels from neighbor to neighbor, and reaches every member.
func TestSparseClusterDetectsCrashes(t *testing.T) {
	members, kill := testenv.Size(200, 1000, 1000), testenv.Size(2, 10, 10)
	if _, broken := sparse(members, kill, 10*time.Second); broken != "" {
		t.Error(broken)
	}
}

// Simulating 10,000 members for a minute with 20 crashes should take about 20 s on one
// core. Nearly all of that is gossip about the crashes, so -short has only two.
func BenchmarkSparse(b *testing.B) {
	kill := 20
	if testing.Short() {
		kill = 2
	}
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprintf("members=%d", n), func(b *testing.B) {
			for b.Loop() {
				before := testenv.Heap()
				w, broken := sparse(n, kill, time.Minute)
				if broken != "" {
					b.Fatal(broken)
				}
				b.ReportMetric(float64(w.count)/float64(n), "events/member")
				b.ReportMetric(float64(testenv.Heap()-before)/float64(n), "B/member")
				runtime.KeepAlive(w)
			}
		})
	}
}

// BenchmarkDetection reports the detection latency for each kind of failure, in virtual
// time. Each iteration uses a new cluster, so run it with -benchtime 100x.
func BenchmarkDetection(b *testing.B) {
	for _, how := range []string{"killed", "silent", "half-silent"} {
		for _, links := range []string{"all", "8"} {
			for _, n := range []int{32, 64, 128} {
				b.Run(fmt.Sprintf("how=%s/links=%s/members=%d", how, links, n), func(b *testing.B) {
					var took []time.Duration
					for seed := uint64(0); b.Loop(); seed++ {
						took = append(took, detection(seed, how, links == "8", n)...)
					}
					slices.Sort(took)
					b.ReportMetric(0, "ns/op")
					for _, p := range []int{50, 90, 99, 100} {
						b.ReportMetric(float64(took[(len(took)-1)*p/100])/1e6, fmt.Sprintf("p%d-ms", p))
					}
				})
			}
		}
	}
}

func detection(seed uint64, how string, sparse bool, n int) (took []time.Duration) {
	w := newWorld(seed)
	w.sparse = sparse
	w.converged(n)
	w.pass(10*time.Second + time.Duration(w.rng.Int64N(3e9)))
	began := w.now
	switch how {
	case "killed":
		w.crash(w.procs[w.rng.IntN(n)])
	case "silent":
		w.procs[w.rng.IntN(n)].silent = true
	default:
		for _, i := range w.rng.Perm(n)[:n/2] {
			w.procs[i].silent = true
		}
	}
	w.pass(time.Minute)
	for _, f := range w.falls {
		took = append(took, f.at-began)
	}
	return took
}

// BenchmarkAlpha reports the false positive rate in a cluster of 64, for each Alpha and
// kind of fault. Each iteration simulates a minute. docs/internals/design.md has the
// results.
func BenchmarkAlpha(b *testing.B) {
	for _, trouble := range []string{"loss=25%", "loss=40%", "pauses=3s"} {
		for _, alpha := range []float64{0.25, 0.5, 0.75, 1, 1.5, 2} {
			b.Run(fmt.Sprintf("%s/alpha=%v", trouble, alpha), func(b *testing.B) {
				alarms, runs := 0, 0
				for ; b.Loop(); runs++ {
					w := newWorld(uint64(runs))
					w.config.Alpha = alpha
					w.converged(64)
					switch trouble {
					case "loss=25%":
						w.loss = 0.25
					case "loss=40%":
						w.loss = 0.4
					default:
						w.pauses(3 * time.Second)
					}
					w.pass(time.Minute)
					alarms += w.alarms()
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(alarms)*60/64/float64(runs), "alarms/node-hour")
			})
		}
	}
}

// alarms returns the number of times that a node was declared down. Declarations within a
// second of each other count as one.
func (w *world) alarms() (n int) {
	last := make(map[*process]time.Duration)
	for _, f := range w.falls {
		if at, ok := last[f.target]; !ok || f.at-at > time.Second {
			n++
		}
		last[f.target] = f.at
	}
	return n
}
