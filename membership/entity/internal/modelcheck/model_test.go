package modelcheck

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestNoStateIsDuplicatedOrLost(t *testing.T) {
	testenv.SkipUnderRace(t, "the search starts no goroutines")
	r := Model{Restarting: testenv.Size(2, hosts, hosts)}.Search()
	t.Attr("states", strconv.Itoa(r.States))
	if r.Violation != "" {
		t.Fatalf("%s after:\n%s", r.Violation, strings.Join(r.Trace, "\n"))
	}
	// A model in which nothing can happen would also pass.
	if want := []string{"takes a late batch"}; !slices.Equal(r.Unused, want) {
		t.Errorf("steps that were never enabled: got %q, want %q", r.Unused, want)
	}
}

func TestSearchDetectsEachFault(t *testing.T) {
	testenv.SkipUnderRace(t, "the search starts no goroutines")
	const duplicate, lost = "duplicate state", "lost state"
	tests := []struct {
		name  string
		model Model
		want  string
	}{
		{"asking only once", Model{Fault: AskOnce}, duplicate},
		{"ignoring view IDs", Model{Fault: IgnoreViews}, duplicate},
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
	}
	for _, tt := range tests {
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
