package transport

import (
	"errors"
	"runtime"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

const (
	largeCast = 64 << 10
	liveHeap  = 64 << 20
)

// largeStructs compares large casts in a struct with our own rate for plain bytes.
func (b *bench) largeStructs() report.Work {
	return b.largeCasts("64 KiB in a struct", structCastGoal, 0, func() []*rig {
		plain, wrapped := rigs()[0], rigs()[0]
		plain.name, plain.kind, plain.note = "plain bytes", system.Rival, "this project, with the same body as a byte slice"
		wrapped.start = startPair(system.InStructs(), pair.Path{})
		return []*rig{wrapped, plain}
	})
}

// largeHeap compares large casts between processes that hold other data, and so collect garbage less
// often. It omits Erlang, which collects each of its processes separately.
func (b *bench) largeHeap() report.Work {
	return b.largeCasts("64 KiB, 64 MiB of live heap", largeHeapGoal, liveHeap, func() []*rig {
		all := slices.DeleteFunc(rigs(), func(r *rig) bool { return r.start == nil || r.name == erlangName })
		for _, r := range all {
			r.start = withLiveHeap(r.start)
		}
		return all
	})
}

// largeCasts is like oneWay, with contenders of its own. The client keeps heap bytes alive meanwhile.
func (b *bench) largeCasts(label string, g goal, heap int, contenders func() []*rig) report.Work {
	own := &bench{env: b.env}
	work := own.oneWay(label, largeCast, g)
	run := work.Run
	work.Run = func() ([]report.Row, error) {
		own.rigs = contenders()
		defer own.close()
		defer runtime.KeepAlive(pair.LiveHeap(heap))
		return run()
	}
	return work
}

func withLiveHeap(start func() (loader, error)) func() (loader, error) {
	return func() (loader, error) {
		l, err := start()
		if err != nil {
			return nil, err
		}
		if err := l.(goPair).GrowHeap(liveHeap); err != nil {
			return nil, errors.Join(err, l.Close())
		}
		return l, nil
	}
}
