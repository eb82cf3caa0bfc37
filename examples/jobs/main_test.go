package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Every valid job gets exactly one result, even if workers crash or their node dies.
func TestJobsOutliveTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 4, startServer)
		n1 := c.Node(queueNode)
		var out strings.Builder
		if err := work(t.Context(), &out, n1, func() { c.Kill("n2") }); err != nil {
			t.Fatal(err)
		}
		records, err := genserver.Call[[]record](t.Context(), n1.Kernel(), "queue", "wait", nil)
		if err != nil {
			t.Fatal(err)
		}
		want := []int{5, 97, 13, 2, 1013, 8191, 13, 0, 11, 11, 7, 65537}
		if len(records) != len(want) {
			t.Fatalf("%d jobs have a record, want %d", len(records), len(want))
		}
		lost := 0
		var crashes []string
		for i, r := range records {
			if r.Factor != want[i] || (r.By == "") != (r.Number == 1) {
				t.Errorf("the largest factor of %d is %d, by %q, want %d", r.Number, r.Factor, r.By, want[i])
			}
			switch {
			case r.Number == 1:
				crashes = r.Tries
			case len(r.Tries) == 2 && r.Tries[0] == "n2" && r.By != "n2":
				lost++
			case len(r.Tries) != 1:
				t.Errorf("%d was done by %q, want one node", r.Number, r.Tries)
			}
		}
		if lost != 1 {
			t.Errorf("%d jobs of the node that died were done by others, want the 1 that it was at", lost)
		}
		if len(crashes) != triesMax {
			t.Errorf("the job that crashes workers was tried by %q, want %d tries", crashes, triesMax)
		}
		for _, id := range []string{"n3", "n4"} {
			n := 0
			for _, crashed := range crashes {
				if crashed == id {
					n++
				}
			}
			if says := fmt.Sprintf("restarts of the worker on %s: %d\n", id, n); !strings.Contains(out.String(), says) {
				t.Errorf("want %q", says)
			}
		}
		if t.Failed() {
			t.Logf("printed\n%s", out.String())
		}
	})
}

// The only worker still completes the good jobs, however often bad jobs crash it.
func TestBadJobsDoNotEndTheWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := clustertest.New(t, 2, startServer).Node(queueNode).Kernel()
		if _, err := genserver.Call[struct{}](t.Context(), k, "queue", "add", []int{1, 1, 1, 6}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		records, err := genserver.Call[[]record](ctx, k, "queue", "wait", nil)
		if err != nil {
			t.Fatal(err)
		}
		for i, factor := range []int{0, 0, 0, 3} {
			if records[i].Factor != factor {
				t.Errorf("the largest factor of %d is %d, want %d", records[i].Number, records[i].Factor, factor)
			}
		}
	})
}

// A late or duplicate result is rejected.
func TestOnlyLatestLeaseIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := clustertest.New(t, 1, startServer).Node(queueNode).Kernel()
		ask := func(event string, value any) error {
			_, err := genserver.Call[struct{}](t.Context(), k, "queue", event, value)
			return err
		}
		take := func() lease {
			l, err := genserver.Call[lease](t.Context(), k, "queue", "take", nil)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		if err := ask("add", []int{6}); err != nil {
			t.Fatal(err)
		}
		first := take()
		time.Sleep(leaseTime + time.Millisecond)
		if err := ask("done", result{first, 1}); !errors.Is(err, errLate) {
			t.Errorf("a result after the lease: %v, want %v", err, errLate)
		}
		second := take()
		if err := ask("done", result{first, 2}); !errors.Is(err, errLate) {
			t.Errorf("a result while another has the job: %v, want %v", err, errLate)
		}
		if err := ask("done", result{second, 3}); err != nil {
			t.Errorf("the result of the last lease: %v", err)
		}
		if err := ask("done", result{second, 4}); !errors.Is(err, errLate) {
			t.Errorf("a second result: %v, want %v", err, errLate)
		}
		records, err := genserver.Call[[]record](t.Context(), k, "queue", "wait", nil)
		if err != nil || len(records) != 1 || records[0].Factor != 3 {
			t.Errorf("the queue has %+v, %v, want the one result 3", records, err)
		}
	})
}

// The program runs as a user would start it, on loopback.
func TestRun(t *testing.T) {
	var out, errs strings.Builder
	if code := run(t.Context(), &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	for _, want := range []string{"    1: abandoned after timing out on ", "65537: largest factor 65537, by ", "n2 does not respond; status: "} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("printed\n%s\nwant %q in it", out.String(), want)
		}
	}
}
