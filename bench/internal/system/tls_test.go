package system_test

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// A recorder stores the bytes that clients send through a proxy.
type recorder struct {
	mu   sync.Mutex
	sent bytes.Buffer
}

// Write appends p to the recording.
func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sent.Write(p)
}

// saw reports whether the recording contains p.
func (r *recorder) saw(p []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Contains(r.sent.Bytes(), p)
}

// before starts a recording proxy in front of the address to, and returns the recorder and the proxy's address.
func before(t *testing.T, to string) (*recorder, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	r := new(recorder)
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			there, err := net.Dial("tcp", to)
			if err != nil {
				from.Close()
				return
			}
			go func() {
				defer there.Close()
				io.Copy(there, io.TeeReader(from, r))
			}()
			go func() {
				defer from.Close()
				io.Copy(from, there)
			}()
		}
	}()
	return r, l.Addr().String()
}

var hostPort = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// serve starts a system within the test and returns its address.
func serve(t *testing.T, s system.System, sink *system.Sink) string {
	t.Helper()
	server, err := s.Serve(sink)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	return server.Addr
}

// protoActor cannot be tested through a proxy: it replies to the address that its peer advertises, and reports no connection
// failures to a client.
const protoActor = "protoactor"

// encrypted runs a subtest for each plain system and its encrypted variant, except protoActor.
func encrypted(t *testing.T, run func(t *testing.T, plain, sealed system.System)) {
	n := 0
	for _, s := range system.All() {
		if s.Encrypted == "" || s.Name == protoActor {
			continue
		}
		n++
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			sealed, err := system.ByName(s.Encrypted)
			if err != nil || s.Kind != system.Plain || sealed.Kind != system.Rival {
				t.Fatalf("a %s and a %s system, %v, want plain and rival", s.Kind, sealed.Kind, err)
			}
			run(t, s, sealed)
		})
	}
	if n < 5 {
		t.Errorf("%d systems can encrypt, want 5 or more", n)
	}
}

// An encrypted variant must not expose its messages on the wire. The plain variant must, which proves that the recording works.
func TestEncryptedVariantsHideTheirMessages(t *testing.T) {
	body := []byte("a body that is sent by nobody else and cannot come about by chance")
	encrypted(t, func(t *testing.T, plain, sealed system.System) {
		for _, s := range []system.System{plain, sealed} {
			var sink system.Sink
			addr := serve(t, s, &sink)
			r, by := before(t, hostPort.FindString(addr))
			c, err := s.Dial(hostPort.ReplaceAllString(addr, by))
			if err != nil {
				t.Fatal(err)
			}
			sink.Expect(1)
			rep, err := c.Call(nil, body)
			if err != nil || !bytes.Equal(rep, body) {
				t.Errorf("%s: reply %q, %v", s.Name, rep, err)
			}
			if err := c.Cast(body); err != nil {
				t.Errorf("%s: cast: %v", s.Name, err)
			}
			if err := c.Flush(); err != nil {
				t.Errorf("%s: flush: %v", s.Name, err)
			}
			if got := sink.Wait(time.Second); got.Count != 1 || got.Bytes != len(body) {
				t.Errorf("%s: %+v arrived, want the cast", s.Name, got)
			}
			if saw := r.saw(body); saw != (s.Kind == system.Plain) {
				t.Errorf("%s: the body was seen on the wire: %t", s.Name, saw)
			}
			c.Close()
		}
	})
}

// A client must reject an unknown certificate. Skipping verification would make its encryption unfairly cheap.
func TestEncryptedVariantsRefuseAnotherCertificate(t *testing.T) {
	encrypted(t, func(t *testing.T, _, sealed system.System) {
		var sink system.Sink
		addr, _, _ := strings.Cut(serve(t, sealed, &sink), "#")
		_, foreign, _ := strings.Cut(serve(t, sealed, &sink), "#")
		c, err := sealed.Dial(addr + "#" + foreign)
		if err == nil {
			_, err = c.Call(nil, []byte("x"))
			c.Close()
		}
		if err == nil {
			t.Error("a call was answered")
		}
		for _, bad := range []string{addr, addr + "#x", addr + "#AA.AA"} {
			if _, err := sealed.Dial(bad); err == nil || !strings.Contains(err.Error(), "certificate") {
				t.Errorf("dialed %s: %v, want an error about the certificate", bad, err)
			}
		}
	})
}

// protoActor uses one port for everything, so a TLS handshake at that port shows that its calls are encrypted.
func TestProtoActorListensForTLS(t *testing.T) {
	for _, s := range system.All() {
		if !strings.HasPrefix(s.Name, protoActor) {
			continue
		}
		addr := serve(t, s, new(system.Sink))
		c, err := tls.Dial("tcp", hostPort.FindString(addr), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
		if (err == nil) != (s.Kind == system.Rival) {
			t.Errorf("%s, a %s system: TLS handshake: %v", s.Name, s.Kind, err)
		}
		if err != nil {
			continue
		}
		defer c.Close()
		if v := c.ConnectionState().Version; v != tls.VersionTLS13 {
			t.Errorf("%s: %s, want TLS 1.3", s.Name, tls.VersionName(v))
		}
	}
}
