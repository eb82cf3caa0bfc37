package history_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
)

// at sets the start time and the duration of a line, in seconds.
func at(seconds, took float64, l history.Line) history.Line {
	l.At, l.Took = time.Duration(seconds*1e9), time.Duration(took*1e9)
	return l
}

func call(c history.Call) history.Line     { return history.Line{Call: &c} }
func change(c history.Change) history.Line { return history.Line{Change: &c} }
func view(v history.View) history.Line     { return history.Line{View: &v} }
func fault(f history.Fault) history.Line   { return history.Line{Fault: &f} }
func life(l history.Life) history.Line     { return history.Line{Life: &l} }
func usage(u history.Usage) history.Line   { return history.Line{Usage: &u} }

// added returns the line of an acknowledged increment.
func added(token, total uint64) history.Line {
	return call(history.Call{Node: "a", Token: token, Echo: token, Total: total, Outcome: history.Done})
}

// sees returns a node's view of the healthy ring.
func sees(node string) history.View {
	return history.View{Node: node, Digest: 7, Ring: map[string]int{"a": 3, "b": 5}, Status: map[string]string{}}
}

// good returns a history with faults but no violations. Node c is removed while b is dead
// and a call to a is in flight.
func good() []history.Line {
	alone := history.View{Node: "c", Alone: true, Ring: map[string]int{"c": 3}}
	dead := sees("a")
	dead.Ring, dead.Status = map[string]int{"a": 3, "b": 5, "c": 3}, map[string]string{"b": "down"}
	return []history.Line{
		at(0, 0, history.Line{Run: &history.Run{Nodes: []string{"a", "b", "c"}, Down: 2 * time.Second, Settle: 10 * time.Second}}),
		at(0, 0.1, life(history.Life{Node: "b", State: history.Up})),
		at(0, 0.1, change(history.Change{Do: "start", Node: "a", Weight: 3, Outcome: history.Done})),
		at(0.1, 0.1, change(history.Change{Do: "start", Node: "b", Weight: 3, Outcome: history.Done})),
		at(0.2, 0.1, change(history.Change{Do: "start", Node: "c", Weight: 3, Outcome: history.Done})),
		at(1, 0, usage(history.Usage{Node: "a", Files: 20, RSS: 20 << 20})),
		at(1, 0.1, change(history.Change{Do: "update", Node: "b", Weight: 9, Outcome: history.Unknown})),
		at(1.2, 0.1, change(history.Change{Do: "update", Node: "b", Weight: 5, Outcome: history.Done})),
		at(2, 0.1, added(1, 1)),
		at(2.5, 2, call(history.Call{Node: "a", Token: 2, Outcome: history.Unknown})), // this increment is applied
		at(3, 0, fault(history.Fault{N: 1, Kind: "kill", Nodes: []string{"b"}, Dead: "b"})),
		at(3, 0, life(history.Life{Node: "b", State: history.Killed})),
		at(5.5, 0.1, view(dead)),
		at(5.6, 0.1, added(3, 3)),
		at(5.7, 0.1, call(history.Call{Node: "a", Token: 4, Outcome: history.Refused})),
		at(5.8, 0.1, view(history.View{Node: "b", Error: "it is dead"})),
		at(6, 0.1, change(history.Change{Do: "remove", Node: "c", Outcome: history.Done})),
		at(7, 0.5, life(history.Life{Node: "b", State: history.Up})),
		at(7.5, 0, fault(history.Fault{N: 1, Nodes: []string{"b"}, Dead: "b", Over: true})),
		at(20, 0.1, view(sees("a"))),
		at(20, 0.1, view(sees("b"))),
		at(20, 0.1, view(alone)),
		at(20, 0, usage(history.Usage{Node: "a", Files: 25, RSS: 22 << 20})),
	}
}

// For each invariant, some lines added to the good history violate it.
func TestCheck(t *testing.T) {
	with := func(change func(*history.View)) history.Line {
		v := sees("a")
		change(&v)
		return view(v)
	}
	stopped := []history.Line{ // a change is queued at a stopped node
		at(8, 0, fault(history.Fault{N: 2, Kind: "stop", Nodes: []string{"b"}})),
		at(8, 1, change(history.Change{Do: "update", Node: "a", Weight: 8, Via: "b", Outcome: history.Unknown})),
		at(10, 0.1, change(history.Change{Do: "update", Node: "a", Weight: 3, Via: "a", Outcome: history.Done})),
		at(11, 0, fault(history.Fault{N: 2, Nodes: []string{"b"}, Over: true})),
		at(30, 0.1, with(func(v *history.View) { v.Ring["a"] = 8 })),
	}
	idle := []history.Line{ // b does not know yet that a was removed
		at(8, 0.1, change(history.Change{Do: "remove", Node: "a", Via: "c", Outcome: history.Done})),
		at(9, 0.1, change(history.Change{Do: "meet", Node: "a", Weight: 3, Via: "b", Idle: true, Outcome: history.Done})),
		at(30, 0.1, with(func(v *history.View) { v.Node, v.Ring = "b", map[string]int{"b": 5} })),
	}
	cut := at(8, 0, fault(history.Fault{N: 2, Kind: "off", Nodes: []string{"b"}}))
	mended := at(12, 0, fault(history.Fault{N: 2, Nodes: []string{"b"}, Over: true}))
	unheard := []history.Line{ // only b knows a's new weight of 8 when a is removed and then met
		cut, mended,
		at(9, 0.1, change(history.Change{Do: "update", Node: "a", Weight: 8, Via: "b", Outcome: history.Done})),
		at(10, 0.1, change(history.Change{Do: "remove", Node: "a", Via: "c", Outcome: history.Done})),
		at(11, 0.1, change(history.Change{Do: "meet", Node: "a", Weight: 3, Via: "c", Outcome: history.Done})),
		at(30, 0.1, with(func(v *history.View) { v.Ring["a"] = 8 })),
	}
	buried := []history.Line{ // only b knows a's new weight of 8 when b is removed
		cut, mended,
		at(9, 0.1, change(history.Change{Do: "update", Node: "a", Weight: 8, Via: "b", Outcome: history.Done})),
		at(10, 0.1, change(history.Change{Do: "remove", Node: "b", Via: "c", Outcome: history.Done})),
		at(30, 0.1, with(func(v *history.View) { v.Ring = map[string]int{"a": 3} })),
	}
	out := []history.Line{ // b sets a's weight to 8 before it learns of its own removal
		cut, mended,
		at(9, 0.1, change(history.Change{Do: "remove", Node: "b", Via: "a", Outcome: history.Done})),
		at(10, 0.1, change(history.Change{Do: "update", Node: "a", Weight: 8, Via: "b", Outcome: history.Done})),
		at(30, 0.1, with(func(v *history.View) { v.Ring = map[string]int{"a": 3} })),
	}
	back := slices.Insert(slices.Clone(out), 3, // the same, but b has rejoined
		at(9.5, 0.1, change(history.Change{Do: "meet", Node: "b", Weight: 3, Via: "a", Outcome: history.Done})))
	anew := []history.Line{ // a has dropped its ring, and fetches it again
		at(8, 0.1, view(sees("a"))),
		at(9, 0.1, change(history.Change{Do: "remove", Node: "a", Via: "b", Outcome: history.Done})),
		at(10, 0.1, change(history.Change{Do: "meet", Node: "a", Weight: 3, Via: "b", Outcome: history.Done})),
		at(10.1, 0.1, with(func(v *history.View) { v.Ring["b"] = 3 })),
	}
	both := slices.Clone(anew) // b still lists a when it is told to meet it
	both[2] = at(10, 0.1, change(history.Change{Do: "meet", Node: "a", Weight: 9, Via: "b", Idle: true, Outcome: history.Done}))
	crossed := []history.Line{ // a still lists b when it is told to meet it, and then learns of the removal
		at(8, 0.1, change(history.Change{Do: "remove", Node: "b", Via: "c", Outcome: history.Done})),
		at(8.1, 0.1, change(history.Change{Do: "meet", Node: "b", Weight: 5, Via: "a", Idle: true, Outcome: history.Done})),
		at(30, 0.1, with(func(v *history.View) { v.Ring["b"] = 3 })),
	}
	decided := slices.Clone(idle)
	decided[1] = at(9, 0.1, change(history.Change{Do: "meet", Node: "a", Weight: 3, Via: "b", Outcome: history.Done}))
	tests := []struct {
		name  string
		lines []history.Line
		want  string // the ID of the violated invariant
	}{
		{"nothing is wrong", nil, ""},
		{"an unanswered change is done late", stopped, ""},
		{"a removal counts that a member had not heard of", idle, ""},
		{"a removal undoes what came after it", decided, "I4"},
		{"what others did to a node counts before its meeting", unheard, ""},
		{"the same, though all had heard of it", unheard[2:], "I4"},
		{"what a removed node had told nobody does not count", buried, ""},
		{"the same, though it had told others", buried[2:], "I4"},
		{"what a node decides that is out, and has not heard of it, does not count", out, ""},
		{"the same, though it had heard of it", out[2:], "I4"},
		{"the same, though it had come back", back, "I4"},
		{"a removed node comes back with the weight that it had", anew, ""},
		{"the same, though nobody removed it", slices.Delete(slices.Clone(anew), 1, 2), "I3"},
		{"a meeting crosses a removal", crossed, ""},
		{"a node whose meeting crossed its removal begins anew", both, ""},
		{"the last increment is gone", []history.Line{at(21, 0.1, call(history.Call{Node: "a", Read: true, Total: 2, Outcome: history.Done}))}, "C1"},
		{"two callers have the same increment", []history.Line{at(21, 0.1, added(8, 4)), at(21, 0.1, added(9, 4))}, "C1"},
		{"a total that falls within what is sure", []history.Line{at(21, 0.1, added(8, 4)), at(22, 1, call(history.Call{Node: "a", Token: 9, Outcome: history.Unknown})), at(25, 0.1, added(9, 4))}, "C1"},
		{"more than was asked for", []history.Line{at(21, 0.1, call(history.Call{Node: "a", Read: true, Total: 4, Outcome: history.Done}))}, "C2"},
		{"the answer to another call", []history.Line{at(21, 0.1, call(history.Call{Node: "a", Token: 9, Echo: 8, Total: 4, Outcome: history.Done}))}, "C3"},
		{"a process ends by itself", []history.Line{at(21, 0, life(history.Life{Node: "a", State: history.Died}))}, "C4"},
		{"a node failed to start", []history.Line{at(21, 0, life(history.Life{Node: "a", State: history.Fails}))}, "C4"},
		{"a weight that was replaced is back", []history.Line{at(8, 0.1, view(sees("a"))), at(9, 0.1, with(func(v *history.View) { v.Ring["b"] = 3 }))}, "I3"},
		{"a removed node is back", []history.Line{at(8, 0.1, view(sees("a"))), at(9, 0.1, with(func(v *history.View) { v.Ring["c"] = 3 }))}, "I3"},
		{"a confirmed weight is not there in the end", []history.Line{at(21, 0.1, view(history.View{Node: "c", Alone: true})), at(21, 0.1, with(func(v *history.View) { v.Node, v.Ring["b"] = "b", 3 }))}, "I4"},
		{"a member is alone", []history.Line{at(21, 0.1, view(history.View{Node: "a", Alone: true}))}, "I4"},
		{"a failure takes a node out of the ring", []history.Line{at(4, 0.1, with(func(v *history.View) { v.Ring = map[string]int{"a": 3, "b": 0, "c": 2} }))}, "I5"},
		{"a node that nobody knows", []history.Line{at(9, 0.1, with(func(v *history.View) { v.Ring["x"] = 3 }))}, "I5"},
		{"a removed node goes on", []history.Line{at(21, 0.1, with(func(v *history.View) { v.Node, v.Ring["c"] = "c", 3 }))}, "I7"},
		{"a dead node seems alive", []history.Line{at(5.5, 0.1, view(sees("a")))}, "I8"},
		{"a node that works is down", []history.Line{at(18, 0.1, with(func(v *history.View) { v.Status["b"] = "down" }))}, "I9"},
		{"rings differ in the end", []history.Line{at(21, 0.1, with(func(v *history.View) { v.Digest = 8 }))}, "I10"},
		{"somebody is suspected in the end", []history.Line{at(21, 0.1, with(func(v *history.View) { v.Status["b"] = "suspect" }))}, "I10"},
		{"files are left open", []history.Line{at(21, 0, usage(history.Usage{Node: "a", Files: 60, RSS: 20 << 20}))}, "I13"},
		{"memory grows", []history.Line{at(21, 0, usage(history.Usage{Node: "a", Files: 20, RSS: 60 << 20}))}, "I13"},
		{"a node that works counts nothing", []history.Line{at(21, 2, call(history.Call{Node: "a", Token: 9, Outcome: history.Unknown}))}, "I15"},
		{"one that works says nothing", []history.Line{at(21, 2, view(history.View{Node: "a", Error: "timeout"}))}, "I15"},
		{"nobody does what the operator wants", []history.Line{at(21, 2, change(history.Change{Do: "update", Node: "a", Weight: 9, Outcome: history.Refused}))}, "I15"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			found, count, err := history.Check(slices.Concat(good(), tt.lines))
			if err != nil || count != len(found) || (len(found) > 0) != (tt.want != "") {
				t.Fatalf("finds %v, %v; want %q", found, err, tt.want)
			}
			if tt.want != "" && !slices.ContainsFunc(found, func(v history.Violation) bool { return v.Promise.ID == tt.want }) {
				t.Errorf("finds %v, and not %s", found, tt.want)
			}
		})
	}
}

// A killed run leaves a partial last line. The lines before it must still be readable.
func TestReadIgnoresTruncatedLastLine(t *testing.T) {
	var text strings.Builder
	w := history.NewWriter(&text)
	for _, l := range good() {
		w.Note(l)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	lines, err := history.Read(strings.NewReader(text.String() + `{"at":5,"ca`))
	if err != nil || len(lines) != len(good()) {
		t.Errorf("reads %d lines of %d, %v", len(lines), len(good()), err)
	}
	if _, err := history.Read(strings.NewReader(text.String() + "\nno JSON\n")); err == nil {
		t.Error("Read accepted an invalid history")
	}
	if _, _, err := history.Check(nil); err == nil {
		t.Error("finds nothing wrong with an empty history")
	}
}

func TestTotals(t *testing.T) {
	got := history.Sum(good())
	want := history.Totals{Nodes: 3, Seconds: 20.1, Faults: 1, Kills: 1, Acknowledged: 2, Unanswered: 1, Refused: 1, Changes: 5, Views: 4}
	if got != want {
		t.Errorf("sums up to %+v, want %+v", got, want)
	}
}
