// Package random makes the random choices of nodes and entity hosts, such as jitter and the order of peers.
//
// It draws from [crypto/rand], like their random IDs. Unlike the global source of [math/rand/v2], that
// source can be replaced, so package randomtest can fix all those choices with a seed. The functions are
// safe for concurrent use.
package random

import (
	cryptorand "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
)

// New returns a generator with a random seed, for a part that draws often. The generator is not safe
// for concurrent use.
func New() *rand.Rand { return rand.New(rand.NewPCG(Uint64(), Uint64())) }

// Uint64 returns 64 random bits.
func Uint64() uint64 {
	var b [8]byte
	cryptorand.Read(b[:]) // never returns an error
	return binary.LittleEndian.Uint64(b[:])
}

// N returns a random number in [0, n). It panics if n is not positive.
func N[T ~int | ~int64](n T) T { return T(rand.New(source{}).Int64N(int64(n))) }

// Shuffle puts s in random order.
func Shuffle[T any](s []T) {
	New().Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
}

type source struct{}

func (source) Uint64() uint64 { return Uint64() }
