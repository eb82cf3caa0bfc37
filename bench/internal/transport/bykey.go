package transport

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// keysTable has the rows that route by key.
const keysTable = "keys"

// The goals of those rows. All but the last are relative to a request by name between the same kinds of node.
const (
	localKeyTimes   = 1.5
	poolCallTimes   = 0.95
	poolCastTimes   = 0.8
	protoActorTimes = 1.6
)

const protoActorTLS = "protoactor tls"

// localByKey compares calls by key with calls by name, on a member that owns every key.
func (b *bench) localByKey() report.Work {
	run := func() ([]report.Row, error) {
		var rigs []*rig
		up := make(map[*rig]system.Local)
		for _, s := range system.Routed() {
			l, err := s.Local()
			if err != nil {
				return nil, err
			}
			defer l.Close()
			r := &rig{name: s.Name, kind: s.Kind}
			rigs, up[r] = append(rigs, r), l
		}
		results, err := b.turns(rigs, func(r *rig) ([]float64, error) {
			call, err := b.cost(goLocal{up[r]}.Calls)
			return []float64{call}, err
		})
		if err != nil {
			return nil, err
		}

		var rows []report.Row
		for _, r := range results[1:] {
			allocs, _, err := allocated(up[r.rig].Calls)
			if err != nil {
				return nil, err
			}
			took := report.NewRow("local call "+r.rig.name, "ns")
			took.AtMost(localKeyTimes, system.ByServerName, r.series(0), results[0].series(0))
			count := report.NewRow("allocations of a local call "+r.rig.name, "")
			count.Below(0, allocs)
			rows = append(rows, took, count)
		}
		return rows, nil
	}
	goals := []string{fmt.Sprintf("ours/by name <= %gx", localKeyTimes), "allocations: ours <= 0"}
	return report.Work{Name: "local, by key", Run: run, Goals: goals}
}

// remoteByKey compares a client's requests through a pool with its requests by name, and with Proto.Actor.
func (b *bench) remoteByKey() report.Work {
	run := func() ([]report.Row, error) {
		rigs := slices.DeleteFunc(b.remote(64), func(r *rig) bool { return r.name != protoActorTLS })
		for _, s := range system.Routed() {
			r := &rig{name: s.Name, kind: s.Kind, start: startPair(s, pair.Path{}), counts: make(map[int]int)}
			defer r.stop()
			switch s.Name {
			case system.ByPool:
				r.kind = system.Ours
			case system.ByServerName:
				r.kind = system.Rival
			}
			rigs = append(rigs, r)
		}
		results, err := b.turns(rigs, b.callsAndCasts)
		if err != nil {
			return nil, err
		}

		row := func(name string, value int, against string, times float64) report.Row {
			t := fill(name, "k/s", results, value, "", func(r *rig) bool { return r.name == against })
			t.faster(times)
			return b.finishRow(t)
		}
		return []report.Row{
			row("calls by pool, 64 outstanding", 0, system.ByServerName, poolCallTimes),
			row("calls by pool, against Proto.Actor", 0, protoActorTLS, protoActorTimes),
			row("one way by pool, 64 B", 1, system.ByServerName, poolCastTimes),
		}, nil
	}
	return report.Work{Name: "remote, by key", Run: run, Goals: []string{
		fmt.Sprintf("calls: ours/by name >= %gx", poolCallTimes),
		fmt.Sprintf("calls: ours/%s >= %gx", protoActorTLS, protoActorTimes),
		fmt.Sprintf("casts: ours/by name >= %gx", poolCastTimes),
	}}
}

// callsAndCasts samples the rates, in thousands per second, of 64 outstanding calls and of casts of 64 bytes.
func (b *bench) callsAndCasts(r *rig) ([]float64, error) {
	var calls load.Calls
	err := r.use(func(l loader) (err error) {
		calls, err = l.Rate(64, b.sample())
		return err
	})
	if err != nil {
		return nil, err
	}

	n, err := b.casts(r, 64)
	if err != nil {
		return nil, err
	}
	casts, err := flow(r, 64, n)
	return []float64{calls.Rate() / 1e3, casts.Rate() / 1e3}, err
}
