package clock

import (
	"fmt"
	"math/rand/v2"
	"runtime"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/vectorclock"
)

type siblings = vectorclock.Siblings[string]

var siblingsCodec = vectorclock.SiblingsCodec[string]{
	AppendValue: func(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil },
	Value:       func(data []byte) (string, error) { return string(data), nil },
}

func siblingsWorks(env report.Env) []report.Work {
	keys := 100_000
	if env.Quick {
		keys = 30_000 // with fewer, the cache of names would dominate
	}

	var ws []report.Work
	for _, g := range []struct {
		label   string
		writers int
		limit   float64
	}{{"1 writer", 1, 120}, {"3 writers", 3, 160}, {"10 writers", 10, 280}} {
		ws = append(ws,
			siblingsSize("memory of Siblings, written, "+g.label, keys, g.writers, g.limit, writeKey),
			siblingsSize("memory of Siblings, decoded and read, "+g.label, keys, g.writers, g.limit, loadKey))
	}
	return ws
}

// siblingsSize measures the live heap per key of a store. Each key's writers are drawn from storeNodes.
func siblingsSize(name string, keys, writers int, limit float64, newKey func([]entry) (siblings, error)) report.Work {
	run := func() ([]report.Row, error) {
		rng := rand.New(rand.NewPCG(seed, uint64(writers)))
		nodes := entries(storeNodes, rng)

		start := measure.Heap()
		store := make([]siblings, keys)
		for i := range store {
			var err error
			if store[i], err = newKey(pick(nodes, rng.Perm(storeNodes)[:writers])); err != nil {
				return nil, err
			}
		}
		size := (measure.Heap() - start) / keys
		runtime.KeepAlive(store)

		row := report.NewRow(name, "B")
		row.Below(limit, float64(size))
		row.Note = "per key with one value"
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("ours <= %g B", limit)}}
}

// writeKey returns a key that each writer has read and overwritten once.
func writeKey(writers []entry) (s siblings, err error) {
	for _, w := range writers {
		context := s.Context()
		if _, err := s.Put(&context, w.name, "v"); err != nil {
			return s, err
		}
	}
	return s, nil
}

// loadKey returns such a key as decoded from storage, after its context was encoded for a client.
func loadKey(writers []entry) (s siblings, err error) {
	if s, err = writeKey(writers); err != nil {
		return s, err
	}
	data, err := siblingsCodec.Append(nil, &s)
	if err != nil {
		return s, err
	}
	if s, err = siblingsCodec.Decode(data); err != nil {
		return s, err
	}
	_, err = s.Context().MarshalBinary()
	return s, err
}
