package dbserver

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// A Sandbox is a private directory for servers, with the user that runs them.
type Sandbox struct {
	// Dir is the working directory of the servers.
	Dir string

	owner *syscall.Credential // nil unless this process runs as root
}

// NewSandbox gives an existing directory to the user of the servers, who must be able to reach it.
func NewSandbox(dir string) (Sandbox, error) {
	if os.Geteuid() != 0 {
		return Sandbox{Dir: dir}, nil
	}
	const nobody = 65534 // the servers refuse to run as root
	return Sandbox{dir, &syscall.Credential{Uid: nobody, Gid: nobody}}, os.Chown(dir, nobody, nobody)
}

// Path returns the path of a file in the sandbox.
func (s Sandbox) Path(name string) string { return filepath.Join(s.Dir, name) }

// WriteFile writes a file that the servers can read.
func (s Sandbox) WriteFile(name, text string) error {
	if err := os.WriteFile(s.Path(name), []byte(text), 0o644); err != nil { // the directory is private
		return err
	}
	return os.Chmod(s.Path(name), 0o644) // whatever the umask
}

// Command returns a command that runs in the sandbox, and is killed if this process dies.
func (s Sandbox) Command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(context.Background(), program, args...) // only such a command can have a Cancel
	cmd.Dir = s.Dir
	// No variable of the user's may configure a server.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.Dir, "TMPDIR=" + s.Dir, "VTDATAROOT=" + s.Dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Run runs a program in the sandbox. An error includes its output.
func (s Sandbox) Run(program string, args ...string) error {
	if out, err := s.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w\n%s", program, args, err, out)
	}
	return nil
}

// Start starts a server, and waits until probe succeeds. After an error, the server has exited.
func Start(cmd *exec.Cmd, probe func(context.Context) error) (*proc.Process, error) {
	p, err := proc.Start(cmd)
	if err != nil {
		return nil, err
	}
	if err := p.Await(probe); err != nil {
		p.Kill()
		return nil, err
	}
	return p, nil
}
