package main

import (
	"crypto/tls"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// tlsFiles are the values of the TLS flags.
type tlsFiles struct{ ca, cert, key string }

func (f tlsFiles) paths() nodeconf.TLSFiles {
	return nodeconf.TLSFiles{CA: f.ca, Cert: f.cert, Key: f.key}
}

// config returns the TLS configuration in the files, or nil if there are none.
func (f tlsFiles) config() (*tls.Config, error) {
	c, err := f.paths().Config(dashed)
	if err != nil {
		return nil, cli.Usagef("%w", err)
	}
	return c, nil
}

func dashed(flag string) string { return "--" + flag }
