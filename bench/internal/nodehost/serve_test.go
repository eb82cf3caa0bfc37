package nodehost_test

import (
	"bufio"
	"encoding/json"
	"io"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/transport"
)

// serve runs Serve in this process, and returns a function that sends it a command.
func serve(t *testing.T, system string) func(nodehost.Order) nodehost.Answer {
	in, orders := io.Pipe()
	answers, out := io.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- nodehost.Serve(system, in, out) }()
	t.Cleanup(func() {
		orders.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	lines := bufio.NewScanner(answers)
	return func(o nodehost.Order) (a nodehost.Answer) {
		t.Helper()
		if err := json.NewEncoder(orders).Encode(o); err != nil {
			t.Fatal(err)
		}
		if !lines.Scan() {
			t.Fatalf("%+v: no answer", o)
		}
		if err := json.Unmarshal(lines.Bytes(), &a); err != nil || a.Err != "" {
			t.Fatalf("%+v: error %v %s", o, err, a.Err)
		}
		return a
	}
}

// Both systems must support the same commands and yield the same measurements.
func TestBothSystemsExecuteCommands(t *testing.T) {
	for _, s := range member.Systems() {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			const limit = 50 * time.Second // memberlist repairs lost updates only after half a minute
			do := serve(t, s.Name)
			start := do(nodehost.Order{Start: 4, Size: 5, Secret: transport.NewCookie()})
			if len(start.Addrs) != 4 || start.Nodes != 4 {
				t.Fatalf("4 nodes were started: %+v", start)
			}
			if a := do(nodehost.Order{Meet: 3, First: 1, Addr: start.Addrs[0]}); a.Missed > 0 {
				t.Fatalf("%d of 3 did not meet the first", a.Missed)
			}
			if a := do(nodehost.Order{See: 3, Limit: limit}); a.Ended < start.Done {
				t.Errorf("each sees 3 others at %d, before they met at %d", a.Ended, start.Done)
			}
			if a := do(nodehost.Order{Casts: 5, Gap: time.Millisecond, Limit: 2 * time.Second}); len(a.Took) != 5 || a.Share < 0.5 {
				t.Errorf("5 broadcasts took %v and reached %.2f of the others", a.Took, a.Share)
			}
			if a := do(nodehost.Order{Idle: time.Second}); a.CPU <= 0 || a.Sent <= 0 || a.Garbage == 0 || a.Over < time.Second {
				t.Errorf("a second of 4 nodes took %+v", a.Usage)
			}
			// Both systems share a process here, so memory freed by the other one can make the values negative.
			if a := do(nodehost.Order{Memory: true}); a.Heap == 0 || a.Routines == 0 {
				t.Errorf("4 nodes have %+v", a.Memory)
			}
			leave := do(nodehost.Order{Leave: true, First: 3})
			if a := do(nodehost.Order{Miss: true, First: 3, Limit: limit}); a.Ended < leave.Begun {
				t.Errorf("nobody sees the last since %d, it left at %d", a.Ended, leave.Begun)
			}
			if a := do(nodehost.Order{Falls: true}); len(a.Falls) < 3 {
				t.Errorf("3 lost sight of the one that left; falls are %+v", a.Falls)
			}
			if a := do(nodehost.Order{Abort: true, First: 3}); a.Nodes != 3 {
				t.Errorf("%d nodes are there after one was ended, want 3", a.Nodes)
			}
		})
	}
}
