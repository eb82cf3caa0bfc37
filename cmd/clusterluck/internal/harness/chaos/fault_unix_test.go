//go:build unix

package chaos

import (
	"context"
	"os/exec"
	"testing"
	"time"
)

// A fatal is a context that ends with a process, which it kills when somebody waits for it.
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

// A process that dies under a fault must not end the run, or nobody would judge why.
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
