package inspect

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

func TestCheckFailsWithTheReasonOfAMember(t *testing.T) {
	for want, state := range map[string]membership.State{
		"eviction is blocked: 2 overdue":   {EvictionBlocked: "2 overdue"},
		"replica c@c:1 uses this database": {Alone: true, Registered: true, UnreachableReplicas: "b@b:1, c@c:1"},
	} {
		e, w := new(app.Env), &report.Witness{ID: "a", Digest: "0123456789abcdef", State: state}
		r := checkReply{Nodes: []*report.Witness{w}}
		r.judge(t.Context(), e, w)
		var out strings.Builder
		if err := writeCheck(e, &out, r); err != nil || r.exitError("") == nil || !strings.Contains(out.String(), want) {
			t.Errorf("want a failure and %q, got %v, %v:\n%s", want, r.exitError(""), err, &out)
		}
	}
}
