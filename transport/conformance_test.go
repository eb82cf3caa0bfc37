package transport_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"math/big"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func memory() transporttest.Fabric { return transporttest.Memory(transporttest.New(1)) }

func TestConformanceInMemory(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; the same suite runs over TCP and TLS")
	conform(t, transporttest.Harness{Fabric: memory, Bubble: true})
}

// The suite must also pass with the latency between two cities.
func TestConformanceOverADistance(t *testing.T) {
	if !testenv.Long() {
		t.Skip("repeats TestConformanceInMemory, whose size is fixed; run with -long")
	}
	conform(t, transporttest.Harness{Bubble: true, Fabric: func() transporttest.Fabric {
		n := transporttest.New(1)
		n.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: 6 * time.Millisecond})
		return transporttest.Memory(n)
	}})
}

func TestConformanceInMemoryOnTheRealClock(t *testing.T) {
	if !testenv.Long() {
		t.Skip("repeats TestConformanceInMemory, whose size is fixed; run with -long")
	}
	conform(t, transporttest.Harness{Fabric: memory})
}

func TestConformanceOverTCP(t *testing.T) {
	conform(t, transporttest.Harness{Fabric: transporttest.Loopback})
}

func TestConformanceOverTLS(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	conform(t, transporttest.Harness{Fabric: transporttest.Loopback, TLS: mutualTLS(t, "127.0.0.1")})
}

func TestConformanceThroughARelay(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Run("memory", func(t *testing.T) {
		if !testenv.Long() {
			t.Skip("repeats the suite over TLS; run with -long")
		}
		conform(t, transporttest.Harness{Fabric: memory, Bubble: true, Relayed: true})
	})
	t.Run("TLS", func(t *testing.T) {
		conform(t, transporttest.Harness{Fabric: transporttest.Loopback, TLS: mutualTLS(t, "127.0.0.1"), Relayed: true})
	})
}

// The certificate must name the host that peers dial, which may be a DNS name instead of an IP address.
func TestCertificateNamesTheDialedHost(t *testing.T) {
	certificates := mutualTLS(t, "localhost")
	secure := func(c *transport.Config) { c.TLS, c.Advertise = certificates, "localhost:0" }
	a, b := node(t, "a", secure), node(t, "b", secure)
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Error(err)
	}
	_, port, _ := net.SplitHostPort(b.Addr())
	if _, err := node(t, "c", secure).Connect(t.Context(), "127.0.0.1:"+port); !errors.Is(err, transport.ErrTLS) {
		t.Errorf("dialed by an address that the certificate does not name: %v", err)
	}
}

// mutualTLS returns a configuration with one self-signed certificate for host, which all nodes present and trust.
func mutualTLS(t *testing.T, host string) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		NotBefore:    now.Add(-time.Hour), NotAfter: now.Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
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
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}},
		RootCAs:      pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
	}
}

// Under random faults, no request is delivered twice, nothing hangs, and every loss is reported.
func TestSeeds(t *testing.T) {
	n := countSeeds(4, 100, 3000)
	transporttest.Seeds(t, *firstSeed, n)
	t.Attr("seeds", strconv.Itoa(n))
}

// conform runs the conformance suite. Without -long it selects the sizes of -short, which are all that a public
// package can offer.
func conform(t *testing.T, h transporttest.Harness) {
	if !testenv.Long() && !testing.Short() {
		short := flag.Lookup("test.short").Value
		if err := short.Set("true"); err != nil {
			t.Fatal(err)
		}
		defer short.Set("false")
	}
	transporttest.Conformance(t, h)
}
