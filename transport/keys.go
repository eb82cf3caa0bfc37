package transport

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"io"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// Keys authenticates nodes by their public keys, so that they need no shared secret. Both ends of
// a connection must use Keys, and each must accept the other's key. A relay cannot vouch for
// either. A peer whose key is accepted can take any ID and any [Role].
type Keys struct {
	// Private is this node's key. It is required.
	Private ed25519.PrivateKey

	// Verify returns nil if the holder of a key may connect. It is called concurrently, for each
	// incoming and outgoing connection, and may block until ctx ends. Anyone who can reach the node
	// can cause a call with any key, because the proof of the key is checked afterward. It is
	// required.
	Verify func(ctx context.Context, key ed25519.PublicKey) error
}

// Format implements [fmt.Formatter]. It omits the private key.
func (k Keys) Format(f fmt.State, _ rune) { io.WriteString(f, "transport.Keys(hidden)") }

func (c *Config) validateKeys() error {
	switch {
	case c.Keys == nil:
		return nil
	case c.Cookie != "" || len(c.AcceptCookies) > 0 || c.Insecure || c.TLS != nil:
		return fmt.Errorf("transport: %w: Keys cannot be combined with Cookie, AcceptCookies, Insecure or TLS", ErrConfig)
	case len(c.Keys.Private) != ed25519.PrivateKeySize:
		return fmt.Errorf("transport: %w: Keys.Private has %d bytes, want %d", ErrConfig, len(c.Keys.Private), ed25519.PrivateKeySize)
	case c.Keys.Verify == nil:
		return fmt.Errorf("transport: %w: missing Keys.Verify", ErrConfig)
	}
	return nil
}

// useCredentials installs the keys or the cookies of c.
func (k *Kernel) useCredentials(c *Config) (err error) {
	if c.Keys == nil {
		return k.SetCookies(c.Cookie, c.AcceptCookies)
	}
	k.secrets.Store(new(session.Secrets)) // accepts no cookie
	k.local.Keys, err = session.NewKeys(c.Keys.Private, c.Keys.Verify)
	if err != nil {
		return fmt.Errorf("transport: %w: Keys.Private: %w", ErrConfig, err)
	}
	return nil
}
