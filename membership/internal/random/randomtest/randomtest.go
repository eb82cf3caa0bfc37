// Package randomtest lets the seed of a schedule fix the random choices of the nodes that it runs.
package randomtest

import (
	cryptorand "crypto/rand"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// Fix derives the output of [crypto/rand] from seed until the test ends. That fixes the IDs, the generators
// and the jitter of all nodes, but not the order of goroutines, of select cases or of maps.
//
// Call it before the first node starts. It affects the whole process, so it panics in a parallel test.
func Fix(t testing.TB, seed uint64) {
	t.Setenv("CLUSTERLUCK_TEST_SEED", fmt.Sprint(seed)) // only for its check that the test is not parallel
	previous := cryptorand.Reader
	cryptorand.Reader = &reader{seed: seed, streams: make(map[string]*rand.ChaCha8), byStack: make(map[stack]*rand.ChaCha8)}
	t.Cleanup(func() { cryptorand.Reader = previous })
}

// A reader has a separate stream for each function that draws from it. With a single stream, as in
// [testing/cryptotest], one additional handshake would change the generator of every node that starts later.
type reader struct {
	seed uint64

	mu      sync.Mutex
	streams map[string]*rand.ChaCha8 // by function
	byStack map[stack]*rand.ChaCha8  // saves looking up the functions
}

// A stack holds the innermost callers of Read.
type stack [12]uintptr

func (r *reader) Read(p []byte) (int, error) {
	var s stack
	runtime.Callers(2, s[:])

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byStack[s] == nil {
		r.byStack[s] = r.streamLocked(s.user())
	}
	return r.byStack[s].Read(p)
}

func (r *reader) streamLocked(function string) *rand.ChaCha8 {
	if r.streams[function] == nil {
		r.streams[function] = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, r.seed, " ", function)))
	}
	return r.streams[function]
}

// user returns the name of the innermost function that uses random bytes, rather than passing them on.
func (s stack) user() string {
	frames := runtime.CallersFrames(s[:])
	for {
		frame, more := frames.Next()
		if !more || !passesOn(frame.Function) {
			return frame.Function
		}
	}
}

func passesOn(function string) bool {
	for _, prefix := range []string{"io.", "crypto/", "math/rand/"} {
		if strings.HasPrefix(function, prefix) {
			return true
		}
	}
	return strings.Contains(function, "/internal/random.")
}
