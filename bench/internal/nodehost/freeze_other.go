//go:build !unix

package nodehost

import "errors"

// Freeze is not supported on this platform.
func (p *Process) Freeze(bool) error { return errors.ErrUnsupported }
