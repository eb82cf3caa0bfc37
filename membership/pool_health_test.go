package membership

import (
	"fmt"
	"testing"
	"time"
)

func TestJudgeServers(t *testing.T) {
	now := time.Unix(1e9, 0)
	type crashed = map[string]time.Time
	for _, tt := range []struct {
		name    string
		crashed crashed
		missing []missingServer
		want    string // the dead servers, the idle ones, and the broken pools
	}{
		{"nothing", nil, nil, "[] [] []"},
		{"a crash without requests", crashed{"s": {}}, nil, "[] [s] []"},
		{"a crash of the pool's namesake", crashed{"p": {}}, nil, "[p] [] [p]"},
		{"a recent refusal", crashed{"s": now.Add(time.Second - failureWindow)}, nil, "[s] [] []"},
		{"an old refusal", crashed{"s": now.Add(-failureWindow)}, nil, "[] [s] []"},
		{"a report without a crash", nil, []missingServer{{"q", "s"}}, "[s] [] [q]"},
		{"two pools that need one server", crashed{"s": {}}, []missingServer{{"q", "s"}, {"p", "s"}}, "[s] [] [p q]"},
	} {
		if got := fmt.Sprint(judgeServers(now, []string{"p", "q"}, tt.crashed, tt.missing)); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
