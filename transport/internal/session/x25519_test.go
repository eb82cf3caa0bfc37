package session

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/flynn/noise"
)

func TestEphemeralMatchesTheLibrary(t *testing.T) {
	peer, _ := noise.DH25519.GenerateKeypair(rand.NewChaCha8([32]byte{1}))
	for _, public := range [][]byte{peer.Public, make([]byte, 32), peer.Public[:31]} {
		var e ephemeral
		got, _ := e.GenerateKeypair(rand.NewChaCha8([32]byte{2}))
		want, _ := noise.DH25519.GenerateKeypair(rand.NewChaCha8([32]byte{2}))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got key %x, want %x", got, want)
		}
		gotSecret, gotErr := e.DH(got.Private, public)
		wantSecret, wantErr := noise.DH25519.DH(want.Private, public)
		if !bytes.Equal(gotSecret, wantSecret) || (gotErr == nil) != (wantErr == nil) {
			t.Errorf("with %x: got %x, %v, want %x, %v", public, gotSecret, gotErr, wantSecret, wantErr)
		}
		if e.key != nil {
			t.Error("the private key outlives the exchange")
		}
	}
}
