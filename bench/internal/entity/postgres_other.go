//go:build !linux

package entity

// startPostgres fails, because only Linux reports the CPU time of the server's processes.
func startPostgres(string) (*pgServer, error) { return nil, errNoPostgres }
