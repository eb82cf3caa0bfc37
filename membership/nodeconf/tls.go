package nodeconf

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// TLSFiles are the paths that configure TLS. If all are empty, TLS is off.
type TLSFiles struct{ CA, Cert, Key string }

// Config returns the TLS configuration in the files, or nil if no file is set. name converts a setting such as "tls-ca"
// to the spelling that errors use for it.
func (f TLSFiles) Config(name func(flag string) string) (*tls.Config, error) {
	if f == (TLSFiles{}) {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS13}

	// The CA verifies both ends: the servers that this node dials, and the clients that dial it.
	if f.CA != "" {
		data, err := readPEM(f.CA)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name("tls-ca"), err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("%s: %s contains no PEM certificate", name("tls-ca"), f.CA)
		}
		c.ClientCAs, c.ClientAuth = c.RootCAs, tls.RequireAndVerifyClientCert
	}

	if (f.Cert == "") != (f.Key == "") {
		return nil, fmt.Errorf("%s and %s must be used together", name("tls-cert"), name("tls-key"))
	}
	if f.Cert != "" {
		cert, err := f.keyPair()
		if err != nil {
			return nil, fmt.Errorf("%s and %s: %w", name("tls-cert"), name("tls-key"), err)
		}
		// TLSReloader and LacksUsage read cert.Leaf, which tls.X509KeyPair leaves nil under a GODEBUG setting.
		if cert.Leaf, err = x509.ParseCertificate(cert.Certificate[0]); err != nil {
			return nil, fmt.Errorf("%s: %w", name("tls-cert"), err)
		}
		c.Certificates = []tls.Certificate{cert}
	}
	return c, nil
}

func (f TLSFiles) keyPair() (tls.Certificate, error) {
	cert, err := readPEM(f.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(f.Key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// pemFileMax limits the size of a CA, certificate or key file, in MiB.
const pemFileMax = 16

// readPEM returns a PEM file with LF line ends and without byte order marks. Concatenating
// files leaves such marks before later blocks, which encoding/pem would silently skip.
func readPEM(path string) ([]byte, error) {
	data, err := readFile(path, pemFileMax)
	if err != nil {
		return nil, err
	}
	text, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(text)), nil
}

// A TLSReloader replaces the TLS configuration of a running node. It is not safe for concurrent use.
type TLSReloader struct {
	// Files are the files to read.
	Files TLSFiles

	// Name spells a setting in errors; see [TLSFiles.Config].
	Name func(flag string) string

	// Current is the configuration in use, or nil if the node does not use TLS.
	Current *tls.Config
}

// Reload reads the files again, passes the result to install, and logs the outcome. It keeps
// the current configuration if the new certificate is expired or loses a required key usage.
func (r *TLSReloader) Reload(install func(*tls.Config) error, log *slog.Logger) {
	if r.Current == nil {
		return
	}
	next, err := r.Files.Config(r.Name)
	if err == nil {
		err = r.check(next)
	}
	if err == nil {
		err = install(next)
	}
	if err != nil {
		log.Error("keeping the previous TLS certificate and CAs", "err", err)
		return
	}
	r.Current = next
	log.Info("reloaded the TLS certificate and CAs", "expires", next.Certificates[0].Leaf.NotAfter)
}

// check rejects a certificate that peers would reject, so that a bad renewal does not cut
// the node off.
func (r *TLSReloader) check(next *tls.Config) error {
	loses := func(usage x509.ExtKeyUsage) bool { return LacksUsage(next, usage) && !LacksUsage(r.Current, usage) }
	switch leaf, now := next.Certificates[0].Leaf, time.Now(); {
	case now.Before(leaf.NotBefore), now.After(leaf.NotAfter):
		return fmt.Errorf("%s is valid only from %s to %s", r.Files.Cert, leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
	case r.Files.CA != "" && loses(x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("%s lacks the clientAuth extended key usage", r.Files.Cert)
	case loses(x509.ExtKeyUsageServerAuth):
		return fmt.Errorf("%s lacks the serverAuth extended key usage", r.Files.Cert)
	}
	return nil
}

// LacksUsage reports whether c, a result of [TLSFiles.Config], has a certificate that rules
// out usage.
func LacksUsage(c *tls.Config, usage x509.ExtKeyUsage) bool {
	if c == nil || len(c.Certificates) == 0 {
		return false
	}
	leaf := c.Certificates[0].Leaf
	return len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) > 0 &&
		!slices.Contains(leaf.ExtKeyUsage, usage) && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
}
