package ring

import (
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

// build compares bulk builds of 1000 nodes.
func (b *bench) build(times float64) report.Work {
	const name, n = "bulk build, 1000 nodes", 1000
	run := func() ([]report.Row, error) {
		f, err := b.of(n)
		if err != nil {
			return nil, err
		}
		var as []measure.Action
		var of []*member
		for _, m := range f.members {
			if m.pl != nil && m.Bulk && (m.Kind != peer.Other || m.Name == "textbook") {
				as, of = append(as, measure.Action{Name: m.Name, Run: func() error {
					_, err := m.New(f.nodes, points, peer.Clock{})
					return err
				}}), append(of, m)
			}
		}
		all, err := measure.Actions(b.env.Count, as)
		if err != nil {
			return nil, err
		}
		row := report.NewRow(name, "ms")
		o := judge(&row, of, all)
		row.Against(times, o.ours, o.rivals)
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("alternative/ours >= %gx", times)}}
}

// nodewise compares our bulk build with the libraries that can only be built node by node. Each of those is built once, since it
// takes up to a minute.
func (b *bench) nodewise(times float64) report.Work {
	const name, n = "build, alternatives node by node, 1000 nodes", 1000
	run := func() ([]report.Row, error) {
		f, err := b.of(n)
		if err != nil {
			return nil, err
		}
		ours, err := measure.Actions(b.env.Count, []measure.Action{{Name: "hashring", Run: func() error {
			_, err := peer.NewHashring(f.nodes, hashring.Options{Points: points})
			return err
		}}})
		if err != nil {
			return nil, err
		}
		row := report.NewRow(name, "ms")
		row.Add("ours", "", ours[0])
		var rivals []measure.Series
		guessed := make(map[string]bool)
		for _, m := range f.members {
			if m.Kind != peer.Ring || m.Bulk {
				continue
			}
			took, stopped := m.nodewise()
			note := "measured once"
			if stopped {
				guessed[m.Name] = true
				note = m.why + "; extrapolated linearly, an underestimate"
			}
			// The single sample is repeated for every round.
			s := measure.Series{Name: m.Name}
			for range ours[0].Samples {
				s.Samples = append(s.Samples, float64(took.Nanoseconds()))
			}
			row.Add("ring", note, s)
			rivals = append(rivals, s)
		}
		row.Against(times, ours[0], rivals)
		row.Note = "libraries with a bulk call are excluded; each of the others is built once"
		if row.Status == report.Missed && guessed[row.Rival] {
			// The extrapolation is a lower bound: it can show that the goal is met, but not that it is missed.
			row.Status = report.Skipped
			row.Note += "; the fastest was stopped early, so the ratio is only a lower bound"
		}
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("alternative/ours >= %gx", times)}}
}

// decode measures decoding a ring of 1000 nodes, and its first lookup. Decoding lays
// out the points, so the goal is relative to a bulk build.
func (b *bench) decode() report.Work {
	const name, n, times = "decode and first lookup, 1000 nodes", 1000, 1.1
	run := func() ([]report.Row, error) {
		f, err := b.of(n)
		if err != nil {
			return nil, err
		}
		data, err := f.ours().R.MarshalBinary()
		if err != nil {
			return nil, err
		}
		key := b.keys()[0]
		want := f.ours().Owner(key)
		all, err := measure.Actions(3*b.env.Count, []measure.Action{{Name: "hashring", Run: func() error {
			var r hashring.Ring
			if err := r.UnmarshalBinary(data); err != nil {
				return err
			}
			if got, _ := r.Owner(key); got != want {
				return fmt.Errorf("key %q belongs to %q after decoding, was %q", key, got, want)
			}
			return nil
		}}, {Name: "bulk build", Run: func() error {
			_, err := peer.NewHashring(f.nodes, hashring.Options{Points: points})
			return err
		}}})
		if err != nil {
			return nil, err
		}
		row := report.NewRow(name, "ms")
		row.Add("ours", "", all[0])
		row.Add("ours", "", all[1])
		row.AtMost(times, "bulk build", all[0], all[1])
		row.Note = fmt.Sprintf("%d bytes; no alternative can serialize its ring", len(data))
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("ours/bulk build <= %gx", times)}}
}
