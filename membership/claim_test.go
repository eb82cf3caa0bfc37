package membership

import (
	"bytes"
	"testing"
)

// A ring that has merged often has more ring IDs than fit in a handshake.
func TestPartialClaimIsNotMistakenForAnotherRing(t *testing.T) {
	sent, ok := parseClaim(claim{name: 1, ids: []uint64{1, 2, 3, 4, 5}}.encode())
	if !ok {
		t.Fatal("a claim does not parse")
	}
	for id, want := range map[uint64]relation{4: compatible, 5: unidentified} {
		if got := (claim{name: 1, ids: []uint64{id}}).relate(sent); got != want {
			t.Errorf("relation to the ring with ID %d is %d, want %d", id, got, want)
		}
	}
}

// FuzzParseClaim checks that a complete claim encodes to the bytes that it came from.
func FuzzParseClaim(f *testing.F) {
	f.Add([]byte(nil))
	f.Add(claim{}.encode())
	f.Add(claim{name: 7, ids: []uint64{1, 2}}.encode())
	f.Add(claim{name: 7, ids: []uint64{1, 2}}.encode()[:claimHead+9]) // truncated
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, ok := parseClaim(b); ok && !c.partial && !bytes.HasPrefix(b, c.encode()) {
			t.Fatalf("%x parses as %+v, which encodes as %x", b, c, c.encode())
		}
	})
}
