package lan_test

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
)

// A child process must die with its parent even if it is stopped, and so cannot notice
// that its pipe has closed.
func TestStoppedProcessesEndWithTheNetwork(t *testing.T) {
	for _, open := range []func() (lan.Net, error){func() (lan.Net, error) { n, _, err := lan.Open(); return n, err }, lan.Loopback} {
		n, err := open()
		if err != nil {
			t.Fatal(err)
		}
		h, err := n.Add("a", "")
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("sleep", "60")
		lan.Bind(cmd)
		h.Do(func() { err = cmd.Start() })
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		late := time.AfterFunc(10*time.Second, func() { t.Error("the stopped process is still running"); _ = cmd.Process.Kill() })
		n.Close()
		if err := cmd.Wait(); err == nil {
			t.Error("it ended by itself")
		}
		late.Stop()
	}
}
