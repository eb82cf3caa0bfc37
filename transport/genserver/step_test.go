package genserver

import "testing"

func TestStepWaitsFor(t *testing.T) {
	tests := []struct {
		name         string
		strategy     Strategy
		same         bool
		held, busy   phase
		inInit, want bool
	}{
		{"a sibling that is being halted", RestForOne, false, waiting, halting, false, true},
		{"a sibling that will be halted", OneForAll, false, doomed, doomed, false, true},
		{"an independent sibling", OneForOne, false, waiting, halting, false, false},
		{"a sibling that keeps running", RestForOne, false, waiting, running, false, false},
		{"the Init of a sibling", RestForOne, false, waiting, starting, true, true},
		{"a handler below a sibling that starts", RestForOne, false, waiting, starting, false, false},
		{"a start that is already running", RestForOne, false, starting, doomed, false, false},
		{"its own Init", OneForOne, true, starting, starting, true, true},
		{"its own OnStop", OneForOne, true, running, running, false, true},
	}
	for _, tt := range tests {
		if got := stepWaitsFor(tt.strategy, tt.same, tt.held, tt.busy, tt.inInit); got != tt.want {
			t.Errorf("%s: stepWaitsFor = %t, want %t", tt.name, got, tt.want)
		}
	}
}
