package transport_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/transport"
)

func keyOf(id string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(id))
	return ed25519.NewKeyFromSeed(seed[:])
}

// trusting gives a node the key of its ID and the relay c, and makes it accept the keys of ids.
func trusting(ids ...string) func(*transport.Config) {
	return func(c *transport.Config) {
		relayVia("c")(c)
		c.Cookie, c.Insecure = "", false
		c.Keys = &transport.Keys{Private: keyOf(c.ID), Verify: func(_ context.Context, key ed25519.PublicKey) error {
			if !slices.ContainsFunc(ids, func(id string) bool { return key.Equal(keyOf(id).Public()) }) {
				return errors.New("unknown key")
			}
			return nil
		}}
	}
}

// presenting makes an insecure node present the public key of one ID in TLS, and sign with the key of another.
func presenting(t *testing.T, public, private string) func(*transport.Config) {
	var blank x509.Certificate
	der, err := x509.CreateCertificate(rand.Reader, &blank, &blank, keyOf(public).Public(), keyOf(private))
	if err != nil {
		t.Fatal(err)
	}
	return func(c *transport.Config) {
		c.Cookie, c.Insecure = "", true
		c.TLS = &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: keyOf(private)}}}
	}
}

func TestKeysRefuseEveryOtherCredential(t *testing.T) {
	as := func(role transport.Role) func(*transport.Config) {
		return func(c *transport.Config) {
			trusting("a")(c)
			c.Role = role
		}
	}
	for name, tt := range map[string]struct {
		change func(*transport.Config)
		inTLS  bool // the refusal must precede the inner handshake
	}{
		"unknown node":           {as(transport.RoleNode), true},
		"unknown admin":          {as(transport.RoleAdmin), true},
		"unknown observer":       {as(transport.RoleObserver), true},
		"only a public key":      {presenting(t, "b", "x"), true},
		"no certificate":         {func(c *transport.Config) { c.TLS = &tls.Config{InsecureSkipVerify: true} }, true},
		"cookie":                 {nil, false},
		"insecure":               {func(c *transport.Config) { c.Cookie, c.Insecure = "", true }, false},
		"insecure mode's cookie": {presenting(t, "b", "b"), false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				a, x := w.start("a", trusting("b")), w.start("x", tt.change)
				for from, to := range map[*transport.Kernel]*transport.Kernel{a: x, x: a} {
					if _, err := from.Connect(w.t.Context(), to.Addr()); err == nil || tt.inTLS && !errors.Is(err, transport.ErrTLS) {
						w.t.Errorf("%s dials %s: %v", from.ID(), to.ID(), err)
					}
				}
				w.connect(w.start("b", trusting("a")), "a")
				if got := a.Stats().LinksUp; got != 1 {
					w.t.Errorf("a has had %d links, want only that to b", got)
				}
			})
		})
	}
}

func TestRelayDoesNotVouchForAKey(t *testing.T) {
	bubble(t, func(w *world) {
		w.start("c", trusting("a", "b", "x"))
		w.start("b", trusting("a", "c")).Register("echo", &echo{})
		for id, trusted := range map[string]bool{"a": true, "x": false} {
			k := w.start(id, trusting("b", "c"))
			w.net.Cut(id, "b")
			w.connect(k, "c")
			k.Know("b", "b:1")
			if _, err := k.Call(w.t.Context(), "b", "echo", body("x")); (err == nil) != trusted {
				w.t.Errorf("a call of %s through the relay: %v", id, err)
			}
		}
	})
}

func TestKeysExcludeOtherSettings(t *testing.T) {
	for name, change := range map[string]func(*transport.Config){
		"Cookie":        func(c *transport.Config) { c.Cookie = transport.NewCookie() },
		"AcceptCookies": func(c *transport.Config) { c.AcceptCookies = []string{transport.NewCookie()} },
		"Insecure":      func(c *transport.Config) { c.Insecure = true },
		"TLS":           func(c *transport.Config) { c.TLS = new(tls.Config) },
		"Private":       func(c *transport.Config) { c.Keys.Private = nil },
		"Verify":        func(c *transport.Config) { c.Keys.Verify = nil },
	} {
		c := transport.Config{ID: "a"}
		trusting()(&c)
		change(&c)
		if _, err := transport.Start(t.Context(), c); !errors.Is(err, transport.ErrConfig) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
		if got := fmt.Sprintf("%#v", c.Keys); got != "transport.Keys(hidden)" {
			t.Errorf("Keys prints as %s", got)
		}
	}
	bubble(t, func(w *world) {
		a := w.start("a", trusting())
		for i, err := range []error{a.SetCookies(transport.NewCookie(), nil), a.PickCookies(""), a.SetTLS(new(tls.Config))} {
			if !errors.Is(err, transport.ErrConfig) {
				w.t.Errorf("change %d: got %v, want ErrConfig", i, err)
			}
		}
	})
}
