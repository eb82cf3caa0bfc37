package main

import (
	"bytes"
	"testing"
)

func TestWorkerIsRestarted(t *testing.T) {
	const want = `job 2: 4, from worker instance 1
job 3: 9, from worker instance 1
job four crashed the worker
monitor: worker is down
job 5: 25, from worker instance 2
worker running: true, restarts: 1
supervisor: supervisor exceeded its restart limit
`
	for range 20 { // the output must not depend on scheduling
		var out, errs bytes.Buffer
		if code := run(t.Context(), &out, &errs); code != 0 {
			t.Fatalf("exit %d: %s", code, errs.String())
		}
		if out.String() != want {
			t.Fatalf("printed\n%s\nwant\n%s", out.String(), want)
		}
	}
}

func TestEachCrashIsReported(t *testing.T) {
	const want = `job x crashed the worker
monitor: worker is down
job y crashed the worker
monitor: worker is down
job 4: 16, from worker instance 3
worker running: true, restarts: 2
supervisor: supervisor exceeded its restart limit
`
	var out bytes.Buffer
	if err := work(t.Context(), &out, "x", "y", "4"); err != nil || out.String() != want {
		t.Errorf("printed\n%s\nand ended with %v; want\n%s", out.String(), err, want)
	}
}
