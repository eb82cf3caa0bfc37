package modelcheck

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestNoStateIsDuplicatedOrLost(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "the search starts no goroutines")
	states := 0
	var unused []string
	for i, m := range []Model{
		{Restarting: testenv.Size(1, hosts, hosts)},
		{Restarting: testenv.Size(1, 2, 2), Pausing: true},
		{Restarting: testenv.Size(0, 1, 1), Shared: true},
		{Pausing: true, Shared: testenv.Size(false, true, true)},
	} {
		r := m.Search()
		if states += r.States; r.Violation != "" {
			t.Fatalf("%+v: %s after:\n%s", m, r.Violation, strings.Join(r.Trace, "\n"))
		}
		t.Logf("%+v: %d states", m, r.States)
		unused = slices.DeleteFunc(r.Unused, func(step string) bool { return i > 0 && !slices.Contains(unused, step) })
	}
	// A model in which nothing can happen would also pass.
	if want := []string{"takes a late batch"}; !slices.Equal(unused, want) {
		t.Errorf("steps that were never enabled: got %q, want %q", unused, want)
	}
	t.Attr("states", strconv.Itoa(states))
}

func TestSearchDetectsEachFault(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "the search starts no goroutines")
	const duplicate, lost = "duplicate state", "lost state"
	tests := []struct {
		name  string
		model Model
		want  string
	}{
		{"asking only once", Model{Fault: AskOnce}, duplicate},
		{"ignoring placement IDs", Model{Fault: IgnorePlacements}, duplicate},
		{"not counting sealed keys", Model{Fault: IgnoreSealed}, duplicate},
		{"settling with an own batch open", Model{Fault: SettleWhileSealed}, duplicate},
		{"keeping settled ranges", Model{Fault: KeepSettled}, duplicate},
		{"settling a busy key", Model{Fault: SettleBusy}, duplicate},
		{"unsealing on a timeout", Model{Fault: UnsealOnTimeout}, duplicate},
		{"no batch numbers", Model{Fault: NoBatchNumbers}, duplicate},
		{"ignoring the instance", Model{Restarting: 1, Fault: IgnoreInstance}, duplicate},
		{"stopping with a state", Model{Restarting: 1, Fault: StopWhileHolding}, lost},
		{"stopping with a batch open", Model{Restarting: 1, Fault: StopWithOpenBatch}, duplicate},
		{"missing a short-lived host", Model{Restarting: 1, Fault: MissShortLife}, duplicate},
		{"ignoring the running members", Model{Restarting: 1, Fault: IgnoreMembers}, duplicate},
		{"no failover delay", Model{Pausing: true, Fault: NoDelay}, duplicate},
		{"unsealing for a silent member", Model{Pausing: true, Fault: UnsealForSilent}, duplicate},
		{"answering while a member is silent", Model{Restarting: 1, Pausing: true, Fault: AnswerWhileSilent}, duplicate},
		{"draining while a member is silent", Model{Restarting: 2, Pausing: true, Fault: DrainWhileSilent}, duplicate},
		{"no delay for the first host", Model{Restarting: 2, Pausing: true, Fault: NoDelayAtStart}, duplicate},
		{"joining a running survey", Model{Shared: true, Fault: JoinRunningSurvey}, duplicate},
		{"comparing placement IDs after a survey", Model{Shared: true, Fault: ComparePlacementIDs}, duplicate},
		{"surveying in another placement", Model{Restarting: 1, Shared: true, Fault: SurveyAnotherPlacement}, duplicate},
	}
	for _, tt := range tests {
		if (tt.model.Restarting > 1 || tt.model.Shared) && testenv.Size(true, false, false) { // the search takes several seconds
			continue
		}
		t.Run(tt.name, func(t *testing.T) {
			r := tt.model.Search()
			if r.Violation != tt.want {
				t.Errorf("got violation %q, want %q", r.Violation, tt.want)
			} else {
				t.Attr("broken-rules-detected", "1")
			}
			t.Logf("%d states:\n%s", r.States, strings.Join(r.Trace, "\n"))
		})
	}
}
