package app

import (
	"crypto/tls"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// TLSFiles are the values of the TLS flags.
type TLSFiles nodeconf.TLSFiles

// Config returns the TLS configuration in the files, or nil if there are none.
func (f TLSFiles) Config() (*tls.Config, error) {
	c, err := nodeconf.TLSFiles(f).Config(func(flag string) string { return "--" + flag })
	if err != nil {
		return nil, cli.Usagef("%w", err)
	}
	return c, nil
}
