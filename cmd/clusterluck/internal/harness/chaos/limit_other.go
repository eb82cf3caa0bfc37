//go:build !unix

package chaos

import "errors"

// processKinds are the faults of processes that this system has, beside their end.
var processKinds []Kind

// limit returns an error: nothing can be done to a process here but end it.
func limit(int, Kind) (end func() error, err error) { return nil, errors.ErrUnsupported }
