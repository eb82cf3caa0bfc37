package transport_test

import (
	"context"
	"crypto/ed25519"
	"crypto/fips140"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/transport"
)

// errnoNetwork is TCP whose dials fail with dial, and whose dialed connections end
// with read in place of the real error, if those are not zero.
type errnoNetwork struct{ dial, read syscall.Errno }

func (errnoNetwork) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (n errnoNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.dial != 0 {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connectex", n.dial)}
	}
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	return errnoConn{c, n.read}, err
}

type errnoConn struct {
	net.Conn
	errno syscall.Errno
}

func (c errnoConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		err = &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("wsarecv", c.errno)}
	}
	return n, err
}

// The failure detector takes the reasons "reset" and "refused" as evidence of a crash.
func TestWinsockErrorsAreClassified(t *testing.T) {
	for _, tt := range []struct {
		name    string
		network errnoNetwork
		kind    transport.EventKind
		want    string
	}{
		{"WSAECONNREFUSED", errnoNetwork{dial: 10061}, transport.DialFailed, "refused"},
		{"WSAEHOSTUNREACH", errnoNetwork{dial: 10065}, transport.DialFailed, "error"},
		{"WSAECONNRESET", errnoNetwork{read: 10054}, transport.LinkDown, "reset"},
		{"WSAECONNABORTED", errnoNetwork{read: 10053}, transport.LinkDown, "reset"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var reason atomic.Pointer[string]
			b := node(t, "b", nil)
			a := node(t, "a", func(c *transport.Config) {
				c.Network = tt.network
				c.OnEvent = func(e transport.Event) {
					if e.Kind == tt.kind {
						reason.CompareAndSwap(nil, &e.Reason)
					}
				}
			})
			if tt.kind == transport.DialFailed {
				a.Keep("b", b.Addr())
			} else if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
				t.Fatal(err)
			}
			b.Abort()
			await(t, "the event", func() bool { return reason.Load() != nil })
			if got := *reason.Load(); got != tt.want {
				t.Errorf("reason %q, want %q", got, tt.want)
			}
		})
	}
}

func TestStartFailsInFIPSOnlyMode(t *testing.T) {
	const only = "fips140=only"
	if os.Getenv("GODEBUG") != only {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG="+only)
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	for _, c := range []transport.Config{{Cookie: transport.NewCookie()}, {Cookie: "a typed cookie of some length"}, {Insecure: true}} {
		c.ID = "a"
		if _, err := transport.Start(t.Context(), c); !errors.Is(err, transport.ErrConfig) || !strings.Contains(err.Error(), only) {
			t.Errorf("Start returned %v, want an ErrConfig that names %s", err, only)
		}
	}
	fips140.WithoutEnforcement(func() {
		if _, err := transport.Start(t.Context(), transport.Config{ID: "a", Cookie: transport.NewCookie()}); !errors.Is(err, transport.ErrConfig) {
			t.Errorf("without enforcement, Start returned %v, want an ErrConfig", err)
		}
	})
	if _, err := transport.DeriveCookie("a typed cookie of some length", transport.RoleAdmin); err != nil {
		t.Errorf("DeriveCookie: %v", err)
	}
}

// A port forwarder without a backend looks like a node that has another cookie.
func TestRefusalNamesForwarders(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			c.Close()
		}
	}()
	_, err = node(t, "a", nil).Connect(t.Context(), l.Addr().String())
	if !errors.Is(err, transport.ErrRefused) || !strings.Contains(err.Error(), "forwarder") {
		t.Errorf("Connect returned %v, want an ErrRefused that mentions a forwarder", err)
	}
}

// A program that is built with GOFIPS140 runs in that mode, in which crypto/tls offers other curves.
func TestNodeWithKeysConnectsInFIPSMode(t *testing.T) {
	const peerVariable = "TEST_ORDINARY_PEER"
	ordinaryPeer := os.Getenv(peerVariable)
	k := startWithKeys(t, fmt.Sprint("first-", os.Getpid()))
	if ordinaryPeer == "" {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG=fips140=on", peerVariable+"="+k.Addr())
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}

	for _, addr := range []string{ordinaryPeer, startWithKeys(t, "second").Addr()} {
		if _, err := k.Connect(t.Context(), addr); err != nil {
			t.Error(err)
		}
	}
}

// startWithKeys starts a node on loopback that accepts every key.
func startWithKeys(t *testing.T, id string) *transport.Kernel {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	keys := &transport.Keys{Private: private, Verify: func(context.Context, ed25519.PublicKey) error { return nil }}
	k, err := transport.Start(t.Context(), transport.Config{ID: id, Addr: "127.0.0.1:0", Keys: keys, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Abort)
	return k
}
