package textfile_test

import (
	"encoding/json"
	"testing"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

func TestNumberText(t *testing.T) {
	for text, want := range map[json.Number]string{
		"5": "5", "5.0": "5", "-5.00": "-5", "1e+06": "1000000", "1.25": "1.25", "true": "true",
		"18446744073709551615": "18446744073709551615",
	} {
		if got := textfile.NumberText(text); got != want {
			t.Errorf("NumberText(%s) = %s, want %s", text, got, want)
		}
	}
}
