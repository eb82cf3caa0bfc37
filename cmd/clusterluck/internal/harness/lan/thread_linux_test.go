package lan

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// The main thread never exits, so a process that is started on it would not be killed when
// the function returns.
func TestAloneIsNotOnTheMainThread(t *testing.T) {
	threads, end := make(chan int), make(chan struct{})
	defer close(end)
	for range 100 { // all are held at once, so that every idle thread is tried
		alone(func() { threads <- unix.Gettid(); <-end })
		if <-threads == os.Getpid() {
			t.Fatal("on the main thread")
		}
	}
}
