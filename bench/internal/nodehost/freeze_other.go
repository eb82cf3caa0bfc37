//go:build !unix

package nodehost

import "errors"

// Freeze stops the process where it is, or lets it go on.
func (p *Process) Freeze(bool) error { return errors.ErrUnsupported }
