package clock

import "github.com/clusterluck/clusterluck/vectorclock"

// boundCalls is the lower bound for a clone and a write. It has the clone of
// [oursCalls], but calls an empty function instead of Increment.
type boundCalls struct{ oursCalls }

func (*boundCalls) increment(c *vectorclock.Clock, a actor, now int64) {
	if _, err := emptyIncrement(c, a.name, now); err != nil {
		panic(err)
	}
}

//go:noinline
func emptyIncrement(_ *vectorclock.Clock, actor string, _ int64) (vectorclock.Dot, error) {
	return vectorclock.Dot{Actor: actor}, nil
}
