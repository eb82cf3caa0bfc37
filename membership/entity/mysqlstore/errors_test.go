package mysqlstore

import (
	"errors"
	"fmt"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// A serverError has the shape of the driver's error.
type serverError struct{ Number uint16 }

func (e *serverError) Error() string { return fmt.Sprint("Error ", e.Number) }

func TestErrorClasses(t *testing.T) {
	for _, tt := range []struct {
		err                         error
		repeated, unusable, passing bool
	}{
		{nil, false, false, false},
		{&serverError{duplicateEntry}, false, false, false},
		{errors.New("Error 1213"), false, false, false},
		{wrap("commit", sqlbase.NoEffect(&serverError{deadlock})), true, false, true},
		{&serverError{1290}, true, true, true},
		{errors.New("invalid connection"), false, true, true},
		{&serverError{1040}, false, false, true},

		// A failed COMMIT may have taken effect on some shards.
		{commitError{&serverError{deadlock}}, false, false, true},
		{commitError{&serverError{1290}}, false, true, true},
	} {
		got := [...]bool{transient(tt.err) || readOnly(tt.err), unusable(tt.err), passing(tt.err)}
		if want := [...]bool{tt.repeated, tt.unusable, tt.passing}; got != want {
			t.Errorf("%v: repeated, unusable and passing are %v, want %v", tt.err, got, want)
		}
	}
}

// A stateError is a serverError with a SQLSTATE.
type stateError struct {
	serverError
	SQLState [5]byte
}

func TestRefused(t *testing.T) {
	withState := func(number uint16, state string) error {
		return &stateError{serverError{number}, [5]byte([]byte(state))}
	}
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{withState(1406, "22001"), true},
		{withState(1366, "HY000"), true},
		{sqlbase.NoEffect(withState(30001, "45000")), true},
		{&serverError{duplicateEntry}, true},

		// These can follow the commit.
		{withState(1180, "HY000"), false},
		{withState(1317, "70100"), false},
		{withState(1053, "08S01"), false},
		{errors.New("invalid connection"), false},
	} {
		if got := refused(tt.err); got != tt.want {
			t.Errorf("refused(%v) = %v, want %v", tt.err, got, tt.want)
		}
	}
}
