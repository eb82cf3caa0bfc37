package clock

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// This file measures operations that the baselines of the main table lack.

// operationsTable holds those operations.
const operationsTable = "operations"

// An operation has our call and a plain one that does the same job.
type operation struct {
	name, plainName string
	calls           func(es []entry) (ours, plain func() error, err error)
	times           float64 // the required speedup
}

func operationWorks(env report.Env) []report.Work {
	var ws []report.Work
	for _, op := range []operation{
		{"MarshalJSON", "encoding/json of a map", marshalJSONCalls, 2},
		{"UnmarshalJSON", "encoding/json of a map", unmarshalJSONCalls, 1},
		{"repeated PutAck", "Context and Put", putAckCalls, 1},
	} {
		ws = append(ws, op.work(env, 3), op.work(env, 30))
	}
	return ws
}

func (op operation) work(env report.Env, n int) report.Work {
	name := fmt.Sprintf("%s, %d entries", op.name, n)
	run := func() ([]report.Row, error) {
		ourCall, plainCall, err := op.calls(entries(n, rand.New(rand.NewPCG(seed, uint64(n)))))
		if err != nil {
			return nil, err
		}
		repeat := func(call func() error) func([]string) int {
			return func(keys []string) int {
				for range keys {
					if callErr := call(); callErr != nil {
						err = callErr
					}
				}
				return len(keys)
			}
		}

		both := measure.Collected(plan(env), []measure.Contender{
			{Name: "vectorclock", Run: repeat(ourCall)},
			{Name: op.plainName, Run: repeat(plainCall)},
		})
		row := report.NewRow(name, "ns")
		row.Add(ours, "", both[0])
		row.Add(baseline, "", both[1])
		row.Against(op.times, both[0], both[1:])
		return []report.Row{row}, err
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(op.times)}, Table: operationsTable}
}

// A jsonClock has the same JSON encoding as a clock, but validates nothing.
type jsonClock map[string]struct {
	Count  uint64 `json:"count"`
	Insert int64  `json:"insert"`
	Time   int64  `json:"time"`
}

func marshalJSONCalls(es []entry) (ours, plain func() error, err error) {
	c := (&oursCalls{}).load(es)
	data, err := c.MarshalJSON()
	if err != nil {
		return nil, nil, err
	}
	var m jsonClock
	err = json.Unmarshal(data, &m)

	ours = func() error {
		_, err := c.MarshalJSON()
		return err
	}
	plain = func() error {
		_, err := json.Marshal(m)
		return err
	}
	return ours, plain, err
}

func unmarshalJSONCalls(es []entry) (ours, plain func() error, err error) {
	data, err := (&oursCalls{}).load(es).MarshalJSON()
	ours = func() error { return new(vectorclock.Clock).UnmarshalJSON(data) }
	plain = func() error { return json.Unmarshal(data, new(jsonClock)) }
	return ours, plain, err
}

// putAckCalls lets one client overwrite a key, with its last acknowledgment or after a read.
func putAckCalls(es []entry) (ours, plain func() error, err error) {
	acked, err := writeKey(es)
	read, ack := acked, acked.Context()
	ours = func() (err error) {
		ack, err = acked.PutAck(&ack, es[0].name, "v")
		return err
	}
	plain = func() error {
		context := read.Context()
		_, err := read.Put(&context, es[0].name, "v")
		return err
	}
	return ours, plain, err
}
