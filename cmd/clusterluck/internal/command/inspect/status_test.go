package inspect

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/membership"
)

func TestStatusShowsBrokenPaths(t *testing.T) {
	s := statusReply{Node: "a", Ring: "ring", Agree: true, Members: []memberStatus{
		{ID: "a", State: membership.StatusAlive, Linked: true},
		{ID: "b", State: membership.StatusAlive, Linked: true, RoundTrip: 1, Via: "c"},
		{ID: "c", State: membership.StatusAlive, Linked: true, RoundTrip: 1},
		{ID: "d", State: membership.StatusAlive, Unreachable: true},
	}}
	var out strings.Builder
	if err := writeStatus(&app.Env{Now: time.Now, Stdout: &out, Getenv: func(string) string { return "" }}, &out, s); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`agree; relayed: b; unreachable: d\n`, `\nb +alive .* now, via c`, `\nd +alive .* unreachable`} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("the status lacks %q:\n%s", want, &out)
		}
	}
}
