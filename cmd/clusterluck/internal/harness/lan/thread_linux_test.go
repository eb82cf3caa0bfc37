package lan

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// What is started on the main thread does not end with the function that started it.
func TestAloneIsNotOnTheMainThread(t *testing.T) {
	threads, end := make(chan int), make(chan struct{})
	defer close(end)
	for range 100 { // held at the same time, so that every idle thread gets one
		alone(func() { threads <- unix.Gettid(); <-end })
		if <-threads == os.Getpid() {
			t.Fatal("on the main thread")
		}
	}
}
