package ring

import (
	"fmt"
	"slices"

	"golang.org/x/sys/cpu"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// maglev compares go-maglev with our Maglev and with our ring. It has no goal.
func (b *bench) maglev(n int) report.Work {
	name := fmt.Sprintf("Maglev, %s nodes", size(n))
	run := func() ([]report.Row, error) {
		row := report.NewRow(name, "ns")
		all, err := b.among(&row, n, peer.OurMaglev, peer.GoMaglev, peer.OurRing)
		if err != nil {
			return nil, err
		}
		row.Against(0, all[0], all[1:2])
		ring := report.NewRow(fmt.Sprintf("owner, %s nodes, against go-maglev", size(n)), "ns")
		ring.Against(0, all[2], all[1:2])
		return []report.Row{row, ring}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.NoGoal}}
}

// hasAVX512 reports whether the CPU has the extensions that hashring.Rendezvous uses.
var hasAVX512 = cpu.X86.HasAVX512F && cpu.X86.HasAVX512DQ

// rendezvousGoal returns the required speedup of hashring.Rendezvous over a plain loop.
func rendezvousGoal(nodes int, avx512 bool) float64 {
	if avx512 && nodes >= 100 {
		return 6
	}
	return 1.2
}

// rendezvous compares our Rendezvous with a plain loop, which sets the goal, and with
// go-rendezvous.
func (b *bench) rendezvous(n int) report.Work {
	name, times := fmt.Sprintf("Rendezvous, %s nodes", size(n)), rendezvousGoal(n, hasAVX512)
	run := func() ([]report.Row, error) {
		row := report.NewRow(name, "ns")
		all, err := b.among(&row, n, peer.OurRendezvous, peer.ScalarRendezvous, peer.GoRendezvous)
		if err != nil {
			return nil, err
		}
		row.Against(times, all[0], all[1:2])
		row.Note = "this CPU has no AVX-512"
		if hasAVX512 {
			row.Note = "this CPU has AVX-512"
		}
		library := report.NewRow(name+", against go-rendezvous", "ns")
		library.Against(0, all[0], all[2:])
		return []report.Row{row, library}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(times)}}
}

// among measures the owner lookups of the named contenders, adds them to the row, and
// returns them in the order of the names.
func (b *bench) among(row *report.Row, n int, names ...string) ([]measure.Series, error) {
	f, err := b.of(n)
	if err != nil {
		return nil, err
	}
	var cs []measure.Contender
	var of []*member
	for _, name := range names {
		i := slices.IndexFunc(f.members, func(m *member) bool { return m.Name == name && m.pl != nil })
		if i < 0 {
			return nil, fmt.Errorf("%s was not built with %d nodes", name, n)
		}
		cs, of = append(cs, measure.Contender{Name: name, Run: f.members[i].pl.Owners}), append(of, f.members[i])
	}
	all := measure.Lookups(b.lookups(), b.keys(), cs)
	judge(row, of, all)
	return all, nil
}
