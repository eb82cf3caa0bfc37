package replicated

import (
	"errors"
	"testing"
)

// A watchedError counts the calls for its text.
type watchedError struct{ calls int }

func (e *watchedError) Error() string {
	e.calls++
	return "cause"
}

// An overloaded node refuses many requests, whose errors nobody prints.
func TestErrorsBuildTheirTextOnDemand(t *testing.T) {
	cause := new(watchedError)
	err := wrap(opGet, cause)
	if !errors.Is(err, ErrUnavailable) || !errors.Is(err, cause) {
		t.Error("the error does not match ErrUnavailable and its cause")
	}
	if cause.calls != 0 {
		t.Errorf("the text of the cause was built %d times before anyone asked for it", cause.calls)
	}
	if got, want := err.Error(), "replicated: get: store is unavailable: cause"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
