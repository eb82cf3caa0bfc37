package history_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
	"github.com/clusterluck/clusterluck/internal/textfile/textfiletest"
)

func TestReadInEveryEncoding(t *testing.T) {
	const good = "{\"at\": 1}\n\n{\n\"at\": 2}\n"
	for variant, text := range textfiletest.Variants(good) {
		if lines, err := history.Read(strings.NewReader(text)); len(lines) != 2 || lines[1].At != 2 {
			t.Errorf("%s: got %v, %v, want two records", variant, lines, err)
		}
	}
	for bad, want := range map[string]string{`{"at": x}`: "line 5, column 8: ", `{"run": 1}`: "line 5, column 9: "} {
		for variant, text := range textfiletest.Variants(good + bad) {
			if _, err := history.Read(strings.NewReader(text)); !strings.HasPrefix(fmt.Sprint(err), want) {
				t.Errorf("%s, %s: got %v, want %q", variant, bad, err, want)
			}
		}
	}
}

// A long run writes a history of any size, so the limit applies to each record.
func TestReadLimitsRecords(t *testing.T) {
	record := `{"life": {"text": "` + strings.Repeat("x", 3<<20)
	if lines, err := history.Read(strings.NewReader(strings.Repeat(record+"\"}}\n", 3))); len(lines) != 3 {
		t.Errorf("got %d records, %v, want 3", len(lines), err)
	}
	if _, err := history.Read(strings.NewReader(record + strings.Repeat("x", 2<<20))); !strings.Contains(fmt.Sprint(err), "limit of 4 MiB") {
		t.Errorf("got %v, want the limit", err)
	}
}
