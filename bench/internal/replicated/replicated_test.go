package replicated

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == Flag {
		if err := Serve(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	m.Run()
}

// Each read checks its value, and each listing its count, so a rate shows that the contender has stored the keys.
func TestAllContendersServe(t *testing.T) {
	tests := []struct {
		name  string
		run   func(report.Env) ([]report.Row, error)
		rates int
	}{
		{"small", smallStore{callers: 2, size: 200}.run, 2},
		{"large", runLarge, len(largeRows) + 3},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			rows, err := tt.run(report.Env{Quick: true})
			rows = slices.DeleteFunc(rows, func(row report.Row) bool { return row.Unit != "k/s" })
			if want := tt.rates * len(storages); err != nil || len(rows) != want {
				t.Fatalf("got %d rates, %v, want %d", len(rows), err, want)
			}
			for _, row := range rows {
				if !(row.Ours > 0 && row.RivalValue > 0) {
					t.Errorf("%s: got the rates %v and %v", row.Work, row.Ours, row.RivalValue)
				}
			}
		})
	}
}
