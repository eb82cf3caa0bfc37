// Package random draws the jitter of backoffs.
//
// It draws from [crypto/rand]. Unlike the global source of [math/rand/v2], that source can be replaced,
// so the seed of a test can fix the jitter.
package random

import (
	cryptorand "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"time"
)

// UpTo returns a random duration in [0, d]. It panics if d is negative.
func UpTo(d time.Duration) time.Duration {
	if d < 0 {
		panic("random: negative duration")
	}
	return time.Duration(rand.New(source{}).Uint64N(uint64(d) + 1))
}

type source struct{}

func (source) Uint64() uint64 {
	var b [8]byte
	cryptorand.Read(b[:]) // never returns an error
	return binary.LittleEndian.Uint64(b[:])
}
