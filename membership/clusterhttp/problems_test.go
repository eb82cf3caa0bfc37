package clusterhttp

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

func TestHeadlineNamesMembersWhoseHealthIsUnknown(t *testing.T) {
	memory := []membership.EntityStats{{Kind: "cart"}}
	stored := []membership.EntityStats{{Kind: "cart", Store: true}}
	const older = "b runs an older release that does not report store failures."
	tests := []struct {
		name     string
		reply    *membership.MemberEntities // nil if b has not been asked
		sentence string
		trouble  bool
	}{
		{"current release", &membership.MemberEntities{Kinds: stored}, "", false},
		{"older release with a store", &membership.MemberEntities{Kinds: stored, StoreHealthUnknown: true}, older, true},
		{"older release without a store", &membership.MemberEntities{Kinds: memory, StoreHealthUnknown: true}, older, false},
		{"release that does not report its mode", &membership.MemberEntities{Kinds: memory, Outdated: true, StoreHealthUnknown: true}, older, true},
		{"member that joined after the survey", nil, "b has not been measured yet.", false},
	}
	members := []membership.Member{{ID: "a", Status: membership.StatusAlive}, {ID: "b", Status: membership.StatusAlive}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var s survey
			if tt.reply != nil {
				tt.reply.Node = "b"
				s.members = map[string]memberReport{"b": {MemberEntities: *tt.reply}}
			}
			d := diagnose(newOverview(s, members, "a", stored), "a")
			if got := strings.Join(d.sentences, " "); got != tt.sentence || d.trouble() != tt.trouble {
				t.Errorf("got %q with trouble = %v, want %q with %v", got, d.trouble(), tt.sentence, tt.trouble)
			}
		})
	}
}
