package liveness

import "time"

// A Config says how patient a member is. Fields of zero mean the defaults that
// stand beside them.
type Config struct {
	Period time.Duration // between two probes, and the unit of all other times; at least 1 ms; 1 s
	Alpha  float64       // least time that a suspect has to refute: Alpha * max(1, log10 members) Periods; 1
}

func (c Config) withDefaults() Config {
	if c.Period <= 0 {
		c.Period = time.Second
	}
	c.Period = max(c.Period, time.Millisecond)
	if c.Alpha <= 0 {
		c.Alpha = 1
	}
	return c
}
