package inspect

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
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

func TestStatusShowsThePoolsOfLiveMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.New(t, 2)
		for _, node := range cluster.Nodes() {
			if err := errors.Join(node.Pool("web").Register(t.Context()), node.Pool("mail").Register(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
		cluster.WaitAgree()
		cluster.Kill("n2")
		cluster.WaitAgree()

		var s statusReply
		for _, m := range cluster.Node("n1").Members() {
			s.Members = append(s.Members, memberStatus{ID: m.ID, Addr: m.Addr, Pools: poolsOf(m)})
		}
		var out strings.Builder
		err := writeStatus(&app.Env{Now: time.Now, Stdout: &out, Getenv: func(string) string { return "" }}, &out, s)
		if want := `(?s)POOLS.*n1:7022 +mail, web.*n2:7022 +-`; err != nil || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("the status lacks %q: %v\n%s", want, err, &out)
		}
	})
}
