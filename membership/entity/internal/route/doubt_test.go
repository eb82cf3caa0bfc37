package route

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestMayHaveCrashed(t *testing.T) {
	const first, nextHost, nextProcess = "AAAAAAAAAA001.2.m", "AAAAAAAAAA002.2.m", "BBBBBBBBBB001.2.m"
	announcing := func(instance string) *Placement {
		return &Placement{Hosts: map[string]Host{"n": {Instance: protocol.ParseInstance(instance)}}}
	}
	down := &Placement{Down: map[string]protocol.Instance{"n": {}}}
	tests := []struct {
		name      string
		doubt     protocol.Doubt
		placement *Placement
		want      bool
	}{
		{"returned", protocol.Doubt{Instance: first, Down: true}, announcing(first), false},
		{"withdrawn", protocol.Doubt{Instance: first}, &Placement{}, false},
		{"gone while down", protocol.Doubt{Instance: first, Down: true}, &Placement{}, true},
		{"down", protocol.Doubt{Instance: first, Survived: true}, down, true},
		{"down with a store", protocol.Doubt{Instance: "AAAAAAAAAA001.2.s"}, down, false},
		{"new host", protocol.Doubt{Instance: first}, announcing(nextHost), false},
		{"new process", protocol.Doubt{Instance: first}, announcing(nextProcess), true},
		{"new process after a reply", protocol.Doubt{Instance: first, Survived: true}, announcing(nextProcess), false},
	}
	for _, tt := range tests {
		tt.doubt.Host = "n"
		if got := mayHaveCrashed(&tt.doubt, tt.placement); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
