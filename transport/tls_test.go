package transport_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// selfSigned returns a configuration that presents and trusts one new certificate.
func selfSigned(t *testing.T, usages ...x509.ExtKeyUsage) *tls.Config {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, ExtKeyUsage: usages,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
}

func TestSetTLSAppliesToNewConnections(t *testing.T) {
	before, after := selfSigned(t), selfSigned(t)
	start := func(id string, config *tls.Config) *transport.Kernel {
		return node(t, id, func(c *transport.Config) { c.TLS = config })
	}
	a := start("a", before)
	if _, err := a.Connect(t.Context(), start("linked", before).Addr()); err != nil {
		t.Fatal(err)
	}
	if err := a.SetTLS(after); err != nil {
		t.Fatal(err)
	}
	if p, _ := a.Peer("linked"); !p.Connected {
		t.Error("SetTLS closed an existing connection")
	}
	if _, err := a.Connect(t.Context(), start("dialed", after).Addr()); err != nil {
		t.Errorf("outgoing connection: %v", err)
	}
	if _, err := start("dialer", after).Connect(t.Context(), a.Addr()); err != nil {
		t.Errorf("incoming connection: %v", err)
	}
	if _, err := start("stale", before).Connect(t.Context(), a.Addr()); !errors.Is(err, transport.ErrTLS) {
		t.Errorf("connection with the old certificate: %v, want ErrTLS", err)
	}
	if err := a.SetTLS(nil); !errors.Is(err, transport.ErrConfig) {
		t.Errorf("turning TLS off: %v, want ErrConfig", err)
	}
	if err := start("plain", nil).SetTLS(after); !errors.Is(err, transport.ErrConfig) {
		t.Errorf("turning TLS on: %v, want ErrConfig", err)
	}
}

func TestCertificateUsageIsReported(t *testing.T) {
	const client, server = x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth
	for _, tt := range []struct {
		usages []x509.ExtKeyUsage
		want   string
	}{
		{nil, ""},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageAny}, ""},
		{[]x509.ExtKeyUsage{client, server}, ""},
		{[]x509.ExtKeyUsage{server}, "clientAuth"},
		{[]x509.ExtKeyUsage{client}, "serverAuth"},
	} {
		var log strings.Builder
		node(t, "a", func(c *transport.Config) {
			c.TLS, c.Logger = selfSigned(t, tt.usages...), slog.New(slog.NewTextHandler(&log, nil))
		}).Close()
		if got := log.String(); strings.Contains(got, "certificate") != (tt.want != "") || !strings.Contains(got, tt.want) {
			t.Errorf("usages %v: logged %q, want a warning about %q", tt.usages, got, tt.want)
		}
	}
}
