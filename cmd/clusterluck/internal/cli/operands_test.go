package cli_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestOperandsCanBePasted(t *testing.T) {
	for want, names := range map[string][]string{
		"cart":         {"cart"},
		"-- cart -v":   {"cart", "-v"},
		"'a b' '$c'":   {"a b", "$c"},
		`'it'\''s'`:    {"it's"},
		"''":           {""},
		`'a\b'`:        {`a\b`},
		`$'a\033\047'`: {"a\x1b'"},
	} {
		if got := cli.Operands(names...); got != want {
			t.Errorf("Operands(%q) = %s, want %s", names, got, want)
		}
	}
}
