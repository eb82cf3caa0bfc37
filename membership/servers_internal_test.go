package membership

import (
	"fmt"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestListOfServersFitsIntoAReply(t *testing.T) {
	tests := []struct {
		name           string
		servers, width int
		rest           string // the last name, if the list is cut
	}{
		{"as many as a body may have", wire.ItemsMax, 8, ""},
		{"one more", wire.ItemsMax + 1, 8, "@64537 more servers"},
		{"long names", 60_000, 255, "@59000 more servers"},
	}
	for _, tt := range tests {
		all := make([]Server, tt.servers)
		for i := range all {
			all[i].Name = fmt.Sprintf("%0*d", tt.width, i)
		}
		all[5000].Handled, all[6000].Waiting, all[7000].Lost = 9, 1, 5
		want := slices.Clone(all)
		if tt.rest != "" {
			want = slices.Concat([]Server{all[6000], all[5000], all[7000]}, all[:busiestServers-3], []Server{{Name: tt.rest}})
		}

		if got := fitServers(all); !slices.Equal(got, want) {
			t.Errorf("%s: got %d servers from %.20q to %.20q", tt.name, len(got), got[0].Name, got[len(got)-1].Name)
		}
	}
}
