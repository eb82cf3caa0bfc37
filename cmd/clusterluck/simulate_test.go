package main

import (
	"os"
	"os/signal"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// loopback is the network of [node] and [command]. It is nil, which means TCP, outside [simulate].
var loopback transport.Network

// simulate runs a test on a fake clock, where waiting costs nothing and a busy machine cannot cause
// a timeout. Its nodes and commands share the in-memory host 127.0.0.1. It cannot be used in a
// parallel test, or with child processes.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()

	// Some commands handle signals. The runtime creates its channels for that on first use, and
	// they must not belong to a bubble.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	stop()

	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		loopback = network.Host("127.0.0.1")
		t.Cleanup(func() {
			loopback = nil
			_ = network.Close()
		})
		test(t)
	})
}

// elapse advances the fake clock, and lets all goroutines react. It panics outside a bubble.
func elapse(d time.Duration) {
	synctest.Sleep(d)
}
