package system

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

// replyMax is the call timeout for systems that need one. It is far above any latency, because a timeout ends the measurement.
const replyMax = 3 * time.Second

// localBody returns the 64-byte payload of local calls and casts.
func localBody() []byte { return bytes.Repeat([]byte{'x'}, 64) }

// same returns an error unless the reply is the request.
func same(rep, req []byte) error {
	if !bytes.Equal(rep, req) {
		return fmt.Errorf("the reply has %d bytes and differs from the request of %d", len(rep), len(req))
	}
	return nil
}

var errLocalCasts = errors.New("local casts were lost: none was handled for 3 s")

// A tally counts local casts down, and signals when the last has been handled. A plain counter suffices: handlers run one at a
// time, and expect happens before the first send.
type tally struct {
	left int
	done chan struct{}
}

func newTally() *tally { return &tally{done: make(chan struct{}, 1)} }

// expect begins a count of n. Call it before the first cast is sent.
func (t *tally) expect(n int) { t.left = n }

// take counts one cast.
func (t *tally) take() {
	if t.left--; t.left == 0 {
		t.done <- struct{}{}
	}
}

// wait returns when all have been handled.
func (t *tally) wait() error {
	select {
	case <-t.done:
		return nil
	case <-time.After(replyMax):
		return errLocalCasts
	}
}
