package ring

import (
	"cmp"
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
		all, err := b.among(&row, n, owners, peer.OurMaglev, peer.GoMaglev, peer.OurRing)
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

// vectorUnit returns the name of the extension that hashring.Rendezvous uses on this CPU,
// or "" if there is none.
func vectorUnit() string {
	switch {
	case cpu.X86.HasAVX512F && cpu.X86.HasAVX512DQ:
		return "AVX-512"
	case cpu.X86.HasAVX2:
		return "AVX2"
	}
	return ""
}

// rendezvousGoal returns the required speedup of hashring.Rendezvous over a plain loop.
func rendezvousGoal(nodes int, unit string) float64 {
	switch {
	case nodes < 100 || unit == "":
		return 1.2
	case unit == "AVX2":
		return 1.8
	}
	return 2.5
}

// rendezvous compares our Rendezvous with a plain loop, which sets the goal, and with
// go-rendezvous.
func (b *bench) rendezvous(n int) report.Work {
	name, times := fmt.Sprintf("Rendezvous, %s nodes", size(n)), rendezvousGoal(n, vectorUnit())
	run := func() ([]report.Row, error) {
		row := report.NewRow(name, "ns")
		all, err := b.among(&row, n, owners, peer.OurRendezvous, peer.ScalarRendezvous, peer.GoRendezvous)
		if err != nil {
			return nil, err
		}
		row.Against(times, all[0], all[1:2])
		row.Note = "on this CPU, ours uses " + cmp.Or(vectorUnit(), "pure Go")
		library := report.NewRow(name+", against go-rendezvous", "ns")
		library.Against(0, all[0], all[2:])
		return []report.Row{row, library}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(times)}, Table: variantsTable}
}

// rendezvousReplicas compares the lookup of three replicas by our Rendezvous with a plain loop.
func (b *bench) rendezvousReplicas(n int) report.Work {
	const times = 1.2
	name := fmt.Sprintf("3 replicas by Rendezvous, %s nodes", size(n))
	run := func() ([]report.Row, error) {
		row := report.NewRow(name, "ns")
		threes := func(p peer.Placement) func([]string) int { return p.(peer.Ranker).Threes }
		all, err := b.among(&row, n, threes, peer.OurRendezvous, peer.ScalarRendezvous)
		if err != nil {
			return nil, err
		}
		row.Against(times, all[0], all[1:])
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(times)}, Table: replicasTable}
}

// owners selects the owner lookups of a placement.
func owners(p peer.Placement) func([]string) int { return p.Owners }

// among measures the selected lookups of the named contenders, adds them to the row, and
// returns them in the order of the names.
func (b *bench) among(row *report.Row, n int, lookups func(peer.Placement) func([]string) int, names ...string) ([]measure.Series, error) {
	f, err := b.some(n, names...)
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
		cs, of = append(cs, measure.Contender{Name: name, Run: lookups(f.members[i].pl)}), append(of, f.members[i])
	}
	all := measure.Lookups(b.lookups(), b.keys(), cs)
	judge(row, of, all)
	return all, nil
}
