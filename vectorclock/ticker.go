package vectorclock

// A Ticker increments clocks on behalf of one actor. It supplies the timestamps, and
// remembers the last count that it issued so that it never reuses a dot. A Ticker is
// not safe for concurrent use.
type Ticker struct {
	// Actor is the name of the actor whose counter is incremented. It is required.
	Actor string

	// Now returns the current time in Unix microseconds. It need not be monotonic. It
	// is required.
	Now func() int64

	// Floor is the highest count that the actor may already have used. The next event
	// gets a greater count, even if the clock's counter is lower, and Tick then raises
	// Floor to that count. The default of 0 is correct for an actor that has never lost
	// its state.
	Floor uint64
}

// Tick records a new event by the ticker's actor in c and returns its dot. No two calls
// return the same dot, even for different clocks. The error wraps [ErrActor] or
// [ErrCount].
func (t *Ticker) Tick(c *Clock) (Dot, error) {
	d, err := c.IncrementFrom(t.Actor, t.Floor, t.Now())
	if err == nil {
		t.Floor = d.Count
	}
	return d, err
}
