package replicated

import (
	"fmt"
	"os"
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

// Each read checks its value, so a rate shows that the contender has stored the keys.
func TestBothContendersServe(t *testing.T) {
	rows, err := goal{callers: 2, size: 200}.run(report.Env{Quick: true})
	if err != nil || len(rows) != 2 {
		t.Fatalf("got %d rows, %v", len(rows), err)
	}
	for _, row := range rows {
		if !(row.Ours > 0 && row.RivalValue > 0) {
			t.Errorf("%s: got the rates %v and %v", row.Work, row.Ours, row.RivalValue)
		}
	}
}
