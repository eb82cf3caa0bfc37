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
	cryptorand.Reader = &reader{seed: seed, streams: make(map[string]*rand.ChaCha8)}
	t.Cleanup(func() { cryptorand.Reader = previous })
}

// A reader has a separate stream for each function that draws from it. With a single stream, as in
// [testing/cryptotest], one additional handshake would change the generator of every node that starts later.
type reader struct {
	seed uint64

	mu      sync.Mutex
	streams map[string]*rand.ChaCha8 // by function
}

func (r *reader) Read(p []byte) (int, error) {
	name := caller()

	r.mu.Lock()
	defer r.mu.Unlock()
	stream := r.streams[name]
	if stream == nil {
		stream = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, r.seed, " ", name)))
		r.streams[name] = stream
	}
	return stream.Read(p)
}

// caller returns the name of the innermost function that uses random bytes, rather than passing them on.
func caller() string {
	var stack [16]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(3, stack[:])]) // from the caller of Read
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
