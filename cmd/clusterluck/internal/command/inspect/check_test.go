package inspect

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

func TestCheckFailsWithTheReasonOfAMember(t *testing.T) {
	for want, w := range map[string]*report.Witness{
		"x, which is in a separate cluster": {Separate: "x"},
		"eviction is blocked: 2 overdue":    {State: membership.State{EvictionBlocked: "2 overdue"}},
		"replica c@c:1 uses this database":  {State: membership.State{Alone: true, Registered: true, UnreachableReplicas: "b@b:1, c@c:1"}},
	} {
		w.ID, w.Digest = "a", "0123456789abcdef"
		e := new(app.Env)
		r := checkReply{Nodes: []*report.Witness{w}}
		r.judge(t.Context(), e, w)
		var out strings.Builder
		if err := writeCheck(e, &out, r); err != nil || r.exitError("") == nil || !strings.Contains(out.String(), want) {
			t.Errorf("want a failure and %q, got %v, %v:\n%s", want, r.exitError(""), err, &out)
		}
	}
}
