package report

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

func TestSplitServers(t *testing.T) {
	tests := []struct {
		reply   []membership.Server
		servers int
		cut     string
	}{
		{nil, 0, ""},
		{[]membership.Server{{Name: "a"}, {Name: "b"}}, 2, ""},
		{[]membership.Server{{Name: "a"}, {Name: "@7 more servers"}}, 1, "the list is cut: it has the busiest servers, and omits 7 more servers"},
	}
	for _, tt := range tests {
		if servers, cut := splitServers(tt.reply); len(servers) != tt.servers || cut != tt.cut {
			t.Errorf("splitServers(%v) = %v, %q", tt.reply, servers, cut)
		}
	}
}
