package zones_test

import (
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/zones"
)

func TestLookalikes(t *testing.T) {
	for _, tt := range []struct{ zones, want []string }{
		{[]string{"east", "west", "East", "east ", "east"}, []string{"East", "east", "east "}},
		{[]string{"us-east-1a", "us_east_1a", "useast1a", "us-east-1b"}, []string{"us-east-1a", "us_east_1a", "useast1a"}},
		{[]string{"east", "east\r", "\ufeffeast", `"east"`}, []string{`"east"`, "east", "east\r", "\ufeffeast"}},
		{[]string{"rack-1-12", "rack-11-2", "rack 1.12"}, []string{"rack 1.12", "rack-1-12"}},
		{[]string{"", "-", "a", "a", "b"}, nil},
	} {
		if got := zones.Lookalikes(tt.zones); !slices.Equal(got, tt.want) {
			t.Errorf("Lookalikes(%q) = %q, want %q", tt.zones, got, tt.want)
		}
	}
}
