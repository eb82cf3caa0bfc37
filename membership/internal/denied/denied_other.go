//go:build !unix

package denied

// Explain returns err. On this system, an owner and a mode do not describe a file's permissions.
func Explain(_ string, err error) error { return err }
