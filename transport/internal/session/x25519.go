package session

import (
	"cmp"
	"crypto/ecdh"
	"crypto/rand"
	"errors"
	"io"

	"github.com/flynn/noise"
)

// newSuite returns the cipher suite for one handshake.
func newSuite() noise.CipherSuite {
	return noise.NewCipherSuite(new(ephemeral), noise.CipherAESGCM, noise.HashSHA256)
}

// An ephemeral is the X25519 key of one handshake. It gives the results of [noise.DH25519]
// with two scalar multiplications instead of four, because it parses the key only once.
type ephemeral struct{ key *ecdh.PrivateKey }

func (*ephemeral) DHLen() int     { return 32 }
func (*ephemeral) DHName() string { return "25519" }

func (e *ephemeral) GenerateKeypair(random io.Reader) (noise.DHKey, error) {
	private := make([]byte, e.DHLen())
	_, err := io.ReadFull(cmp.Or(random, rand.Reader), private)
	if err == nil {
		e.key, err = ecdh.X25519().NewPrivateKey(private)
	}
	if err != nil {
		return noise.DHKey{}, err
	}
	return noise.DHKey{Private: private, Public: e.key.PublicKey().Bytes()}, nil
}

// DH uses the key once and drops it, because the session keeps the suite.
func (e *ephemeral) DH(_, public []byte) ([]byte, error) {
	key := e.key
	if e.key = nil; key == nil {
		return nil, errors.New("no ephemeral key")
	}
	peer, err := ecdh.X25519().NewPublicKey(public)
	if err != nil {
		return nil, err
	}
	return key.ECDH(peer)
}
