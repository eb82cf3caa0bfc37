package stores_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// The entity's state is a list of the IDs of the operations that appended to it.
// Each reply carries the list as the handler found it, so a lost, repeated or
// reordered update contradicts a later reply.
const (
	opAppend = "append" // Update: appends the operation's ID
	opRead   = "read"   // Read
	opGet    = "get"    // Kind.Get, which the history records as opRead
	opRefuse = "refuse" // Update: appends, and then fails, which must undo the change
	opDelete = "delete" // Update: calls Delete
	opFence  = "fence"  // Update: calls Fence
)

type outcome int

const (
	unknown  outcome = iota // may take effect at any later time, or never
	answered                // the caller got the handler's reply or refusal
	noEffect                // the error promises that the state did not change
)

type operation struct {
	id           int
	key, event   string
	call, result int64  // logical times
	runs         int    // executions of the handler
	rank         int    // of an unknown deletion: the number of those that began earlier
	basis        string // of an unknown append: the list before it, according to a reply that shows it
	outcome      outcome
	reply        reply
}

type reply struct {
	List  string // the state before the operation
	Token uint64 // of opFence
}

// entry returns the list entry of an operation.
func entry(id int) string { return fmt.Sprintf("[%d]", id) }

// A history records operations. It is safe for concurrent use.
type history struct {
	reruns bool // a handler may run more than once
	remote bool // handlers and clients are in different processes, so any handler may have run

	mu    sync.Mutex
	clock int64 // not the fake clock, on which ordered events can coincide
	ops   []*operation
}

func (h *history) begin(key, event string) (id int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	h.ops = append(h.ops, &operation{id: len(h.ops), key: key, event: event, call: h.clock})
	return len(h.ops) - 1
}

func (h *history) handled(id int) {
	if h.remote {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops[id].runs++
}

func (h *history) end(id int, o outcome, r reply) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	op := h.ops[id]
	op.result, op.outcome, op.reply = h.clock, o, r
	if h.remote {
		op.runs = 1
	}
}

var errNotLinearizable = errors.New("not linearizable")

// check verifies that no handler ran twice, and that each key's history is linearizable.
func (h *history) check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	byKey := map[string][]*operation{}
	for _, op := range h.ops {
		if op.runs > 1 && !h.reruns {
			return fmt.Errorf("the handler of %s %d ran %d times", op.event, op.id, op.runs)
		}
		byKey[op.key] = append(byKey[op.key], op)
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		ops := effective(byKey[key])
		switch result, info := porcupine.CheckOperationsVerbose(model, ops, time.Minute); result {
		case porcupine.Unknown:
			return fmt.Errorf("key %s: the check of %d operations timed out:\n%s", key, len(ops), explain(ops, info))
		case porcupine.Illegal:
			return fmt.Errorf("key %s: %w:\n%s", key, errNotLinearizable, explain(ops, info))
		}
	}
	return nil
}

// effective returns the operations that the checker must order. The search is
// exponential in the number of unknown outcomes, so it omits those that no reply
// can depend on. It also omits those without effect: a reply that shows one is a violation.
func effective(ops []*operation) []porcupine.Operation {
	var list []porcupine.Operation
	deletions := 0
	for _, op := range ops {
		p := porcupine.Operation{Input: op, Call: op.call, Return: op.result}
		switch {
		case op.outcome == answered:
		case op.outcome == unknown && op.event == opDelete && op.runs > 0:
			p.Return, op.rank = math.MaxInt64, deletions
			deletions++
		case op.outcome == unknown && op.event == opAppend:
			basis, seen := listBefore(ops, op.id)
			if !seen {
				continue
			}
			p.Return, op.basis = math.MaxInt64, basis
		default:
			continue
		}
		list = append(list, p)
	}
	return list
}

// listBefore returns what precedes an operation's entry in the first reply that shows it.
func listBefore(ops []*operation, id int) (list string, seen bool) {
	wanted := entry(id)
	for _, op := range ops {
		if before, _, found := strings.Cut(op.reply.List, wanted); found {
			return before, true
		}
	}
	return "", false
}

// A modelState holds the list, the latest token, and the number of unknown deletions that have applied.
type modelState struct {
	reply
	deletions int
}

// model specifies one entity. Unknown deletions are interchangeable once they have begun, so it applies
// them only in that order. An unknown append applies only to its basis, because a reply contradicts any
// other position.
var model = porcupine.Model{
	Init: func() any { return modelState{} },
	Step: func(state, input, _ any) (bool, any) {
		s, op := state.(modelState), input.(*operation)
		ok := op.outcome == unknown || op.reply.List == s.List
		switch op.event {
		case opAppend:
			if op.outcome == unknown {
				ok = op.basis == s.List
			}
			s.List += entry(op.id)
		case opDelete:
			s.List = ""
			if op.outcome == unknown {
				ok = op.rank == s.deletions
				s.deletions++
			}
		case opFence:
			ok = ok && op.reply.Token > s.Token
			s.Token = op.reply.Token
		}
		return ok, s
	},
}

// explain lists the end of the longest linearization, and the next operations, which do not fit.
func explain(ops []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	var b strings.Builder
	for _, i := range longest[max(0, len(longest)-4):] {
		fmt.Fprintf(&b, "ordered: %+v\n", *ops[i].Input.(*operation))
	}
	for i, shown := 0, 0; i < len(ops) && shown < 4; i++ {
		if !slices.Contains(longest, i) {
			fmt.Fprintf(&b, "left:    %+v\n", *ops[i].Input.(*operation))
			shown++
		}
	}
	return b.String()
}

// Each unknown deletion may or may not have taken effect. The verdict must not need all combinations.
func TestHistoryWithManyUnknownDeletions(t *testing.T) {
	const deletions = 40
	for _, emptied := range []int{deletions, deletions + 1} {
		var h history
		for range deletions {
			h.handled(h.begin("k", opDelete))
		}
		for range emptied {
			h.end(h.begin("k", opAppend), answered, reply{})
		}
		h.end(h.begin("k", opRead), answered, reply{})
		if err := h.check(); emptied == deletions && err != nil || emptied > deletions && !errors.Is(err, errNotLinearizable) {
			t.Errorf("%d deletions, and a list that is emptied %d times: got %v", deletions, emptied, err)
		}
	}
}

// Appends that have timed out can take effect together, in any order. The verdict must not need all orders.
func TestHistoryWithManyUnknownAppends(t *testing.T) {
	const appends = 20
	var forward, backward string
	for id := range appends {
		forward += entry(id)
		backward = entry(id) + backward
	}
	for name, tt := range map[string]struct {
		reads []string
		want  error
	}{
		"in order":  {[]string{forward}, nil},
		"reversed":  {[]string{entry(appends - 1), backward}, nil},
		"reordered": {[]string{forward, backward}, errNotLinearizable},
		"repeated":  {[]string{forward + entry(0)}, errNotLinearizable},
		"lost":      {[]string{forward, entry(0)}, errNotLinearizable},
	} {
		t.Run(name, func(t *testing.T) {
			var h history
			for range appends {
				h.handled(h.begin("k", opAppend))
			}
			for _, list := range tt.reads {
				h.end(h.begin("k", opRead), answered, reply{List: list})
			}
			if err := h.check(); !errors.Is(err, tt.want) {
				t.Errorf("got error %v, want %v", err, tt.want)
			}
		})
	}
}
