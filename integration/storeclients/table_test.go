package storeclients_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

var update = flag.Bool("update", false, "record testdata/behavior/clients.txt again")

const (
	tableFile = "testdata/behavior/clients.txt"
	header    = "trip clients size rate op failed median worst newest\n"

	// sampleStep is the distance between the rows that run without -long.
	sampleStep = 37
)

func TestMain(m *testing.M) {
	// How fast the windows of a new connection grow depends on how the sender's goroutines interleave. On several
	// threads, large values would take one more round trip in some runs.
	runtime.GOMAXPROCS(1)
	testenv.Main(m)
}

func programs() (all []program) {
	for _, trip := range []time.Duration{time.Millisecond, 60 * time.Millisecond, 300 * time.Millisecond} {
		for _, clients := range []int{1, 10} {
			for _, size := range []int{200, 20_000, 600_000} {
				for _, rate := range []int{10, 250, 1000, burst} {
					all = append(all, program{trip, clients, size, rate, false})
				}
				all = append(all, program{trip, clients, size, 100, true})
			}
		}
	}
	return all
}

func TestClientsTable(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and package replicated has the same requests")
	if *update {
		record(t)
		return
	}

	rows := strings.Split(strings.TrimSpace(string(testenv.Must(os.ReadFile(tableFile)))), "\n")[1:]
	if len(rows) != len(programs()) {
		t.Fatalf("%s has %d rows, want %d; record it with -update", tableFile, len(rows), len(programs()))
	}
	for i, p := range programs() {
		if !testenv.Long() && i%sampleStep != 0 {
			continue
		}
		var want result
		format := p.name() + " %d %d %d %s"
		if _, err := fmt.Sscanf(rows[i], format, &want.failed, &want.median, &want.worst, &want.newest); err != nil {
			t.Fatalf("%s:%d: %v", tableFile, i+2, err)
		}
		if got := play(t, p); got.worseThan(want) {
			t.Errorf("%s:%d: got %+v, want %+v; if that is intended, record it with -update", tableFile, i+2, got, want)
		}
	}
}

// worseThan allows a fifth more time, and a few milliseconds, for the order of goroutines that wake together.
func (r result) worseThan(recorded result) bool {
	slower := func(got, want int) bool { return got > want+want/5+5 }
	lostOrder := recorded.newest == "yes" && r.newest != "yes"
	return r.failed > recorded.failed || slower(r.median, recorded.median) || slower(r.worst, recorded.worst) || lostOrder
}

func record(t *testing.T) {
	text := header
	for _, p := range programs() {
		r := play(t, p)
		text += fmt.Sprintln(p.name(), r.failed, r.median, r.worst, r.newest)
	}

	var aligned bytes.Buffer
	columns := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	fmt.Fprint(columns, strings.ReplaceAll(text, " ", "\t"))
	if err := columns.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(tableFile, aligned.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}
