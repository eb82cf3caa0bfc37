package lan

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
	"testing"
)

// packet returns a TCP packet with a payload of data bytes and a valid checksum.
func packet(data int) []byte {
	p := make([]byte, 20+32+data)
	p[0], p[9] = 0x45, 6 // IP version and header length; protocol TCP
	for i := 12; i < len(p); i++ {
		p[i] = byte(rand.Uint32())
	}
	p[20+12] = 8 << 4 // a 32-byte TCP header
	p[20+16], p[20+17] = 0, 0
	binary.BigEndian.PutUint16(p[20+16:], ^checksum(p))
	return p
}

// checksum returns the ones' complement sum of a segment and its pseudo-header, which is all
// ones for a valid segment.
func checksum(p []byte) uint16 {
	sum := uint32(6 + len(p) - 20)
	for i := 12; i < len(p); i++ {
		sum += uint32(p[i]) << (8 * (1 - i%2))
	}
	for sum>>16 > 0 {
		sum = sum&0xffff + sum>>16
	}
	return uint16(sum)
}

// A changed bit must reach the program at the other end, so the checksum must be right.
func TestFlip(t *testing.T) {
	for i := range 10_000 {
		p := packet(i % 9)
		was := bytes.Clone(p)
		flip(p)
		if got := checksum(p); got != 0xffff {
			t.Fatalf("%d bytes: the checksum adds up to %x", i%9, got)
		}
		changed := 0
		for j := range p {
			if j < 20+16 || j > 20+17 {
				changed += bits.OnesCount8(p[j] ^ was[j])
			}
		}
		if want := min(i%9, 1); changed != want {
			t.Fatalf("%d bytes: %d bits are changed, want %d", i%9, changed, want)
		}
	}
}
