package transport

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// SetTLS replaces Config.TLS for future connections, for example to install a
// renewed certificate or other certificate authorities. Existing connections are
// not affected. The caller must not modify c afterward.
//
// TLS cannot be turned on or off: if c is nil, or the node was started without
// TLS, nothing changes and the error wraps [ErrConfig].
func (k *Kernel) SetTLS(c *tls.Config) error {
	if c == nil || k.config.TLS == nil {
		return fmt.Errorf("transport: %w: TLS cannot be turned on or off while the node runs", ErrConfig)
	}
	k.useTLS(c)
	return nil
}

// useTLS makes c, which may be nil, the configuration of future connections. A
// certificate that works in one direction only gets a warning and not an error,
// because the node may never need the other direction.
func (k *Kernel) useTLS(c *tls.Config) {
	k.tls.Store(c)
	if c == nil {
		return
	}
	if c.ClientAuth >= tls.VerifyClientCertIfGiven && lacksUsage(c.Certificates, x509.ExtKeyUsageClientAuth) {
		k.log.Warn("the TLS certificate lacks the clientAuth extended key usage: other nodes will reject connections from this node")
	}
	if k.config.Addr != "" && lacksUsage(c.Certificates, x509.ExtKeyUsageServerAuth) {
		k.log.Warn("the TLS certificate lacks the serverAuth extended key usage: other nodes cannot connect to this node")
	}
}

// lacksUsage reports whether there are certificates and all of them rule out usage.
func lacksUsage(certs []tls.Certificate, usage x509.ExtKeyUsage) bool {
	return len(certs) > 0 && !slices.ContainsFunc(certs, func(c tls.Certificate) bool {
		if len(c.Certificate) == 0 {
			return false
		}
		leaf, err := x509.ParseCertificate(c.Certificate[0])
		// Accept a certificate that does not parse, and let the handshake report it.
		return err != nil ||
			len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 ||
			slices.Contains(leaf.ExtKeyUsage, usage) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	})
}

// handshakeConfig returns this node's side of a handshake that starts now.
func (k *Kernel) handshakeConfig() session.Local {
	local := *k.local
	local.TLS = k.tls.Load()
	return local
}
