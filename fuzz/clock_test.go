package fuzz_test

import (
	"fmt"
	"maps"
	"reflect"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/vectorclock"
	"github.com/clusterluck/clusterluck/vectorclock/vectorclocktest"
	"github.com/leanovate/gopter"
	"github.com/leanovate/gopter/gen"
	"github.com/leanovate/gopter/prop"
)

// genProgram generates programs of fewer than 16 steps.
func genProgram() gopter.Gen {
	return gen.SliceOf(gen.Struct(reflect.TypeFor[vectorclocktest.Op](), map[string]gopter.Gen{
		"Kind":  gen.UInt8Range(0, uint8(vectorclocktest.Kinds)-1).Map(func(k uint8) vectorclocktest.Kind { return vectorclocktest.Kind(k) }),
		"A":     gen.UInt8Range(0, 15),
		"B":     gen.UInt8Range(0, 15),
		"Actor": gen.UInt8Range(0, 3),
		"Wait":  gen.Int8Range(-3, 8),
	}))
}

// The clock laws must hold for any program. Package vectorclocktest tests that each
// law can fail.
func TestClocksKeepTheLaws(t *testing.T) {
	props := gopter.NewProperties(propertyParams(200, 16))
	for _, name := range vectorclocktest.Names() {
		props.Property(name, prop.ForAll(func(p []vectorclocktest.Op) string {
			return vectorclocktest.Broken(vectorclocktest.Vectorclock(), name, p)
		}, genProgram()))
	}
	props.TestingRun(t)
}

// A message is one step of a history: a replica records an event, or receives
// another replica's clock in one of several encodings.
type message struct {
	From, To uint8
	How      uint8 // 0 to 2: an event at To; otherwise the encoding to send
	Wait     uint8
	Trim     uint8 // Policy.Lower for trimming To; above 3, it is not trimmed
}

const ways = 8 // number of values of message.How

func genMessages() gopter.Gen {
	return gen.SliceOf(gen.Struct(reflect.TypeFor[message](), map[string]gopter.Gen{
		"From": gen.UInt8Range(0, 3), "To": gen.UInt8Range(0, 3), "How": gen.UInt8Range(0, ways-1),
		"Wait": gen.UInt8Range(0, 20), "Trim": gen.UInt8Range(0, 9),
	}))
}

// A witness is a replica. It has a clock, a copy that is trimmed occasionally, and
// the set of events that it has seen as the ground truth.
type witness struct {
	clock, trimmed vectorclock.Clock
	seen           map[vectorclock.Dot]bool
}

func (w *witness) copy() *witness {
	return &witness{w.clock.Clone(), w.trimmed.Clone(), maps.Clone(w.seen)}
}

// order returns the true ordering of two replicas, from their sets of events.
func (w *witness) order(o *witness) vectorclock.Ordering {
	ahead, behind := false, false
	for d := range w.seen {
		ahead = ahead || !o.seen[d]
	}
	for d := range o.seen {
		behind = behind || !w.seen[d]
	}
	return vectorclock.OrderingOf(ahead, behind)
}

// send delivers the state of from to the replica to, in the encoding that how
// selects.
func send(from, to *witness, how uint8) {
	for d := range from.seen {
		to.seen[d] = true
	}
	to.trimmed.Merge(&from.trimmed)
	var heard vectorclock.Clock
	switch how {
	case 3:
		heard = from.clock.Clone()
	case 4:
		testenv.Must(0, heard.UnmarshalBinary(testenv.Must(from.clock.MarshalBinary())))
	case 5:
		testenv.Must(0, heard.UnmarshalJSON(testenv.Must(from.clock.MarshalJSON())))
	case 6:
		testenv.Must(0, heard.UnmarshalCBOR(testenv.Must(from.clock.MarshalCBOR())))
	default: // a delta from the receiver's clock to the merge of both
		sum := to.clock.Clone()
		sum.Merge(&from.clock)
		testenv.Must(0, to.clock.ApplyDelta(testenv.Must(sum.AppendDelta(nil, &to.clock))))
		return
	}
	to.clock.Merge(&heard)
}

// history runs the messages, and returns every intermediate state of the replicas.
func history(ms []message) (all []*witness) {
	replicas := make([]*witness, 4)
	for i := range replicas {
		replicas[i] = &witness{seen: make(map[vectorclock.Dot]bool)}
	}
	now := int64(0)
	for _, m := range ms {
		now += int64(m.Wait)
		to := replicas[m.To]
		if m.How < 3 {
			d := testenv.Must(to.clock.Increment(fmt.Sprintf("replica-%d-%d", m.To, m.How), now))
			testenv.Must(to.trimmed.Witness(d, now)) // the trimmed clock may have lost this actor's count
			to.seen[d] = true
		} else {
			send(replicas[m.From], to, m.How)
		}
		if m.Trim <= 3 {
			to.trimmed.Trim(now, vectorclock.Policy{Lower: int(m.Trim), Upper: int(m.Trim), Young: 10})
		}
		all = append(all, to.copy())
	}
	return all
}

// For any two states of any history, the clocks must order them as their sets of
// events do. A trimmed clock must be right whenever it reports an exact result, and
// must never order an older state after a newer one.
func TestClocksMatchEventHistory(t *testing.T) {
	pairs := func(check func(a, b *witness) string) any {
		return func(ms []message) string {
			states := history(ms)
			for i, a := range states {
				for _, b := range states[:i+1] {
					if broken := check(a, b); broken != "" {
						return fmt.Sprintf("%v and %v: %s", a.seen, b.seen, broken)
					}
				}
			}
			return ""
		}
	}
	props := gopter.NewProperties(propertyParams(200, 30))
	props.Property("order", prop.ForAll(pairs(func(a, b *witness) string {
		if got, want := a.clock.Compare(&b.clock), a.order(b); got != want {
			return fmt.Sprintf("%v, want %v", got, want)
		}
		return ""
	}), genMessages()))
	props.Property("dots", prop.ForAll(pairs(func(a, b *witness) string {
		for d := range b.seen {
			if a.clock.Covers(d) != a.seen[d] {
				return fmt.Sprintf("covers %v: %v", d, !a.seen[d])
			}
		}
		return ""
	}), genMessages()))
	props.Property("trimmed", prop.ForAll(pairs(func(a, b *witness) string {
		truth := a.order(b)
		got, exact := a.trimmed.CompareTrimmed(&b.trimmed)
		switch {
		case exact && got != truth:
			return fmt.Sprintf("%v is said to be exact, want %v", got, truth)
		case truth == vectorclock.Before && got == vectorclock.After, truth == vectorclock.After && got == vectorclock.Before:
			return fmt.Sprintf("%v, want %v", got, truth)
		}

		// A merge that has restored pruned entries is After its input, although they seem Equal.
		order := a.trimmed.Compare(&b.trimmed)
		restored := !exact && got == vectorclock.Equal && order == compareRemaining(&a.trimmed, &b.trimmed)
		if order != got && order != vectorclock.Concurrent && !restored {
			return fmt.Sprintf("Compare returns %v, want %v or a conflict", order, got)
		}
		return ""
	}), genMessages()))
	props.TestingRun(t)
}

// compareRemaining compares two clocks as if they had no summaries of their trimmed entries.
func compareRemaining(a, b *vectorclock.Clock) vectorclock.Ordering {
	var ahead, behind bool
	for _, counts := range a.Explain(b) {
		ahead = ahead || counts[0] > counts[1]
		behind = behind || counts[0] < counts[1]
	}
	return vectorclock.OrderingOf(ahead, behind)
}

// The generated histories must expose each injected bug.
func TestHistoriesFindMutants(t *testing.T) {
	found := map[string]bool{}
	for seed := range int64(40) {
		params := gopter.DefaultGenParameters()
		params.MaxSize, params.Rng = 30, params.CloneWithSeed(seed).Rng
		sample, ok := genMessages()(params).Retrieve()
		if !ok {
			t.Fatal("no messages")
		}
		states := history(sample.([]message))
		for _, a := range states {
			for _, b := range states {
				truth := a.order(b)
				if compareRemaining(&a.trimmed, &b.trimmed) == truth.Reverse() && truth != truth.Reverse() {
					found["the plain order of trimmed clocks"] = true
				}
				got, _ := a.trimmed.CompareTrimmed(&b.trimmed)
				found["all verdicts are exact"] = found["all verdicts are exact"] || got != truth
			}
		}
	}
	for _, mutant := range []string{"the plain order of trimmed clocks", "all verdicts are exact"} {
		if !found[mutant] {
			t.Errorf("%s: no history detects this mutant", mutant)
		}
	}
}

// A Ticker must never reuse an event, even if its actor restarts with an older
// clock.
func TestTickersNeverRepeatAnEvent(t *testing.T) {
	props := gopter.NewProperties(propertyParams(200, 30))
	props.Property("fresh dots", prop.ForAll(func(which []uint8) string {
		now := int64(0)
		ticker := vectorclock.Ticker{Actor: "a", Now: func() int64 { return now }}
		states := []vectorclock.Clock{{}}
		used := make(map[vectorclock.Dot]bool)
		for _, w := range which {
			c := states[int(w)%len(states)].Clone()
			d := testenv.Must(ticker.Tick(&c))
			if used[d] {
				return fmt.Sprintf("%v is used twice", d)
			}
			used[d] = true
			states = append(states, c)
		}
		return ""
	}, gen.SliceOf(gen.UInt8())))
	props.TestingRun(t)
}
