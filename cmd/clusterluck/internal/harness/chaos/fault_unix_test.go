//go:build unix

package chaos

import (
	"context"
	"os/exec"
	"testing"
	"time"
)

// A fatal is a context whose Done method kills a process, and then reports cancellation.
type fatal struct {
	context.Context
	cmd *exec.Cmd
}

func (f fatal) Done() <-chan struct{} {
	_ = f.cmd.Process.Kill()
	_ = f.cmd.Wait()
	ended := make(chan struct{})
	close(ended)
	return ended
}

// A process that dies during a fault must not abort the run, or the history of its death
// would never be checked.
func TestProcessesMayDieUnderFaults(t *testing.T) {
	for _, kind := range processKinds {
		cmd := exec.Command("sleep", "60")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if err := hamper(fatal{t.Context(), cmd}, cmd.Process.Pid, Step{Kind: kind, For: time.Minute}); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}
