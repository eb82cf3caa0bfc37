package transport

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// DistanceGroup returns the comparisons with gRPC over emulated network paths.
func DistanceGroup() report.Group {
	works := func(env report.Env) []report.Work {
		b := &bench{env: env}
		return []report.Work{
			b.distant(2 * time.Millisecond), b.distant(20 * time.Millisecond), b.distant(80 * time.Millisecond),
			b.limited(),
		}
	}
	return report.Group{Name: "distance", Works: works, Caveats: distanceCaveats}
}

const distanceCaveats = `Caveats:

- A proxy in the client's process adds the delay and limits the bandwidth. It loses nothing, its queue is deep, and TCP does not see the
  delay. On a real path, TCP's congestion control and socket buffers limit both contenders too.
- Without a bandwidth limit, the rates depend on the CPU, which the client, the proxy and the server share.
- Both contenders encrypt, and use their default settings, with which both size their windows to the path.
- A sample repeats a transfer for at least a second: 64 MiB, or 16 MiB at 100 Mbit/s. Each is a new stream, and includes its reply.
  One transfer before each sample is not timed.
- The small calls have 64 bytes, and run one at a time on the same connection.
`

// limitedOver limits the p99 latency on a saturated link, relative to an idle one.
const limitedOver = 2

// distant compares the throughput of streams at a round-trip time, alone and with
// concurrent small calls.
func (b *bench) distant(rtt time.Duration) report.Work {
	name := fmt.Sprintf("stream at %d ms", rtt.Milliseconds())
	run := func() ([]report.Row, error) {
		results, err := b.over(pair.Path{RTT: rtt}, bulk, func(p *pair.Pair, size int, d time.Duration) ([]float64, error) {
			alone, err := load.Transfers(p, size, d)
			if err != nil {
				return nil, err
			}
			_, beside, err := load.Beside(p, size, d)
			return []float64{alone / 1e6, beside / 1e6}, err
		})
		if err != nil {
			return nil, err
		}
		var rows []report.Row
		for i, work := range []string{name, name + ", with small calls"} {
			t := fill(work, "MB/s", results, i, "", rivals)
			t.faster(1)
			rows = append(rows, b.finishRow(t))
		}
		return rows, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf(fasterGoal, 1.0)}}
}

// limited compares the latency of small calls while a stream fills a slow link.
func (b *bench) limited() report.Work {
	const name = "call during a stream at 100 Mbit/s and 20 ms"
	run := func() ([]report.Row, error) {
		path := pair.Path{RTT: 20 * time.Millisecond, Rate: 100e6 / 8}
		results, err := b.over(path, bulk/4, func(p *pair.Pair, size int, d time.Duration) ([]float64, error) {
			idle, err := load.Latency(p, d)
			if err != nil {
				return nil, err
			}
			busy, rate, err := load.Beside(p, size, 2*d)
			return []float64{busy.P99, idle.P99, rate / 1e6}, err
		})
		if err != nil {
			return nil, err
		}
		p99 := fill(name+", p99", "ms", results, 0, "", rivals)
		p99.sooner(1)
		over := fill(name+", p99 over idle", "ms", results, 0, "", none)
		over.row.AtMost(limitedOver, "idle", over.ours, fill("", "ms", results, 1, "", none).ours)
		over.row.Peers = nil // the same as in the first row
		rate := fill("throughput of that stream", "MB/s", results, 2, "", none)
		return []report.Row{b.finishRow(p99), b.finishRow(over), b.finishRow(rate)}, nil
	}
	goals := []string{"p99: " + report.Speedup(1), fmt.Sprintf("p99: ours/idle <= %gx", float64(limitedOver))}
	return report.Work{Name: name, Run: run, Goals: goals}
}

// over samples clusterluck and gRPC over a path. The function take gets the size of a
// transfer and the duration of a sample, which are smaller in a quick run.
func (b *bench) over(path pair.Path, size int, take func(p *pair.Pair, size int, d time.Duration) ([]float64, error)) ([]*result, error) {
	d := 4 * b.sample()
	if b.env.Quick {
		size /= 16
	}
	var rigs []*rig
	for _, s := range system.All() {
		if s.Kind != system.Ours && s.Name != "grpc unary tls" {
			continue
		}
		r := &rig{name: s.Name, kind: s.Kind, note: s.Note, start: startPair(s, path)}
		defer r.stop()
		rigs = append(rigs, r)
	}
	return b.turns(rigs, func(r *rig) (xs []float64, err error) {
		err = r.use(func(l loader) error {
			p := l.(goPair).Pair
			if _, err := load.Transfer(p, size); err != nil {
				return err
			}
			xs, err = take(p, size, d)
			return err
		})
		return xs, err
	})
}
