//go:build (postgres || mysql || vitess) && linux

package stores_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A sandbox is a private temporary directory for database servers, with the user that runs them.
type sandbox struct {
	dir   string
	owner *syscall.Credential // nil unless the test runs as root
}

func newSandbox(t testing.TB) sandbox {
	// Not t.TempDir, whose parent an unprivileged user may be unable to enter.
	dir, err := os.MkdirTemp("", "stores")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	if os.Geteuid() != 0 {
		return sandbox{dir: dir}
	}
	// The servers refuse to run as root.
	nobody, err := user.Lookup("nobody")
	must(t, err)
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	must(t, os.Chown(dir, uid, gid))
	return sandbox{dir, &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}

func (s sandbox) path(name string) string { return filepath.Join(s.dir, name) }

func (s sandbox) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = s.dir
	// No variable of the user's may configure a server.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "TMPDIR=" + s.dir, "VTDATAROOT=" + s.dir}
	// Pdeathsig stops the server if the test binary dies without cleaning up.
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner, Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (s sandbox) run(program string, args ...string) error {
	if out, err := s.command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w\n%s", program, args, err, out)
	}
	return nil
}

// A daemon is a server process that can be killed and started again.
type daemon struct {
	box     sandbox
	log     string
	program string
	args    []string
	process *os.Process
	exited  chan struct{}
}

// newDaemon returns a daemon that is not yet running. It ends with the test.
func (s sandbox) newDaemon(t testing.TB, name, program string, args ...string) *daemon {
	d := &daemon{box: s, log: s.path(name + ".log"), program: program, args: args}
	t.Cleanup(d.crash)
	return d
}

// spawn starts the process with additional arguments.
func (d *daemon) spawn(args ...string) error {
	log, err := os.Create(d.log)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := d.box.command(d.program, d.args...)
	cmd.Args = append(cmd.Args, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	d.process, d.exited = cmd.Process, exited
	go func() {
		cmd.Wait()
		close(exited)
	}()
	return nil
}

// await repeats a probe until it succeeds. It fails early if the process exits.
func (d *daemon) await(probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	for {
		err := probe(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
			continue
		case <-d.exited:
		case <-ctx.Done():
		}
		log, _ := os.ReadFile(d.log)
		return fmt.Errorf("%s is not ready: %w\n%s", d.program, err, log[max(0, len(log)-4<<10):])
	}
}

// crash kills the process, and waits until it has exited.
func (d *daemon) crash() {
	if d.process != nil {
		d.process.Kill()
		<-d.exited
	}
}

// takenPorts holds the results of freePort, because their servers may not be listening yet.
var takenPorts sync.Map

func freePort(t testing.TB) int {
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		port := l.Addr().(*net.TCPAddr).Port
		l.Close()
		if _, taken := takenPorts.LoadOrStore(port, true); !taken {
			return port
		}
	}
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }
