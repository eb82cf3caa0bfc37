//go:build !unix

package chaos

import "errors"

// processKinds lists the process faults that this system supports, other than Kill.
var processKinds []Kind

// limit returns an error, because this system supports no process fault other than Kill.
func limit(int, Kind) (end func() error, err error) { return nil, errors.ErrUnsupported }
