package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/transport"
)

// tlsFiles are the paths that configure TLS. If all are empty, TLS is off.
type tlsFiles struct{ ca, cert, key string }

// config returns the TLS configuration that the files make, nil if there are none.
func (f tlsFiles) config() (*tls.Config, error) {
	if f == (tlsFiles{}) {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS13}
	if f.ca != "" {
		data, err := readPEM(f.ca)
		if err != nil {
			return nil, cli.Usagef("--tls-ca: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(data) {
			return nil, cli.Usagef("--tls-ca: %s contains no PEM certificate", f.ca)
		}
		c.ClientCAs, c.ClientAuth = c.RootCAs, tls.RequireAndVerifyClientCert
	}
	if (f.cert == "") != (f.key == "") {
		return nil, cli.Usagef("--tls-cert and --tls-key must be used together")
	}
	if f.cert != "" {
		cert, err := f.keyPair()
		if err != nil {
			return nil, cli.Usagef("--tls-cert and --tls-key: %w", err)
		}
		if cert.Leaf, err = x509.ParseCertificate(cert.Certificate[0]); err != nil { // a GODEBUG setting can leave it nil
			return nil, cli.Usagef("--tls-cert: %w", err)
		}
		c.Certificates = []tls.Certificate{cert}
	}
	return c, nil
}

func (f tlsFiles) keyPair() (tls.Certificate, error) {
	cert, err := readPEM(f.cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(f.key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// pemFileMax limits the size of a CA, certificate or key file, in bytes.
const pemFileMax = 16 << 20

// readPEM returns a PEM file with LF line ends and without byte order marks. Concatenating
// files leaves such marks before later blocks, which encoding/pem would silently skip.
func readPEM(path string) ([]byte, error) {
	data, err := textfile.ReadFile(path, pemFileMax)
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(data))), err
}

// A tlsReloader replaces the TLS configuration of a running node.
type tlsReloader struct {
	files   tlsFiles
	current *tls.Config // nil if the node does not use TLS
}

// reload reads the files again, installs them in k, and logs the outcome.
func (r *tlsReloader) reload(k *transport.Kernel, log *slog.Logger) {
	if r.current == nil {
		return
	}
	next, err := r.files.config()
	if err == nil {
		err = r.check(next)
	}
	if err == nil {
		err = k.SetTLS(next)
	}
	if err != nil {
		log.Error("keeping the previous TLS certificate and CAs", "err", err)
		return
	}
	r.current = next
	log.Info("reloaded the TLS certificate and CAs", "expires", next.Certificates[0].Leaf.NotAfter)
}

// check rejects a certificate that peers would reject, so that a bad renewal does not cut
// the node off.
func (r *tlsReloader) check(next *tls.Config) error {
	loses := func(usage x509.ExtKeyUsage) bool { return lacksUsage(next, usage) && !lacksUsage(r.current, usage) }
	switch leaf, now := next.Certificates[0].Leaf, time.Now(); {
	case now.Before(leaf.NotBefore), now.After(leaf.NotAfter):
		return fmt.Errorf("%s is valid only from %s to %s", r.files.cert, leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
	case r.files.ca != "" && loses(x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("%s lacks the clientAuth extended key usage", r.files.cert)
	case loses(x509.ExtKeyUsageServerAuth):
		return fmt.Errorf("%s lacks the serverAuth extended key usage", r.files.cert)
	}
	return nil
}

// lacksUsage reports whether c, a result of [tlsFiles.config], has a certificate that rules
// out usage.
func lacksUsage(c *tls.Config, usage x509.ExtKeyUsage) bool {
	if c == nil || len(c.Certificates) == 0 {
		return false
	}
	leaf := c.Certificates[0].Leaf
	return len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) > 0 &&
		!slices.Contains(leaf.ExtKeyUsage, usage) && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
}
