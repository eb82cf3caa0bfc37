package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// certificates writes a CA, and a certificate signed by it for each name, into a new
// directory.
func certificates(t *testing.T, names ...string) string {
	t.Helper()
	return issue(t, func(*x509.Certificate) {}, names...)
}

// issue is like certificates, but applies change to each certificate except the CA's.
func issue(t *testing.T, change func(*x509.Certificate), names ...string) (folder string) {
	t.Helper()
	folder = t.TempDir()
	var ca *x509.Certificate
	var signer *ecdsa.PrivateKey
	for i, name := range append([]string{"ca"}, names...) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		c := &x509.Certificate{
			SerialNumber: big.NewInt(int64(i + 1)), Subject: pkix.Name{CommonName: name},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
			IsCA: ca == nil, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		}
		if ca == nil {
			ca, signer = c, key
		} else {
			change(c)
		}
		cert, err := x509.CreateCertificate(rand.Reader, c, ca, key.Public(), signer)
		if err != nil {
			t.Fatal(err)
		}
		secret, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			t.Fatal(err)
		}
		for file, block := range map[string]*pem.Block{
			name + ".pem": {Type: "CERTIFICATE", Bytes: cert}, name + ".key": {Type: "PRIVATE KEY", Bytes: secret},
		} {
			if err := os.WriteFile(filepath.Join(folder, file), pem.EncodeToMemory(block), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return folder
}

// Nodes that use TLS require a certificate from their CA in addition to the cookie.
func TestServeWithTLS(t *testing.T) {
	cookie, folder := cookieFile(t), certificates(t, "a", "b", "tool")
	flags := func(name string) []string {
		return []string{
			"--cookie-file", cookie, "--tls-ca", filepath.Join(folder, "ca.pem"),
			"--tls-cert", filepath.Join(folder, name+".pem"), "--tls-key", filepath.Join(folder, name+".key"),
		}
	}
	a := startServe(t, append(flags("a"), "--id", "a", "--port", "0", "--http", "off")...)
	b := startServe(t, append(flags("b"), "--id", "b", "--port", "0", "--http", "off", "--meet", a.addr)...)
	b.until(t, `msg="joined through seed"`)
	stdout, stderr, code := command(t, "", append(append(a.at(cookie), flags("tool")...), "status")...)
	if code != cli.ExitOK || !strings.Contains(stdout, b.addr) {
		t.Errorf("status exits %d and prints %s%s", code, stdout, stderr)
	}
	if _, stderr, code := command(t, "", append(a.at(cookie), "status")...); code != cli.ExitRefused {
		t.Errorf("without a certificate status exits %d and prints %s", code, stderr)
	}
	other := certificates(t, "tool")
	_, stderr, code = command(t, "", append(a.at(cookie), "--tls-ca", filepath.Join(folder, "ca.pem"),
		"--tls-cert", filepath.Join(other, "tool.pem"), "--tls-key", filepath.Join(other, "tool.key"), "status")...)
	if code != cli.ExitRefused {
		t.Errorf("with a certificate of somebody else status exits %d and prints %s", code, stderr)
	}
}
