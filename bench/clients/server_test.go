//go:build servers && linux

package clients_test

import (
	"bytes"
	"fmt"
	"net"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// A server is a redis-server or memcached process that ends with the test.
type server struct {
	addr string
	kill func() // waits for the process to exit
}

// start runs a program and waits until it accepts connections at addr.
func start(t *testing.T, network, addr, program string, args ...string) server {
	t.Helper()
	var log bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s := server{addr, sync.OnceFunc(func() { cmd.Process.Kill(); cmd.Wait() })}
	t.Cleanup(s.kill)
	listens := testenv.Eventually(30*time.Second, func() bool {
		conn, err := net.Dial(network, addr)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	if !listens {
		s.kill()
		t.Fatalf("%s does not listen at %s:\n%s", program, addr, &log)
	}
	return s
}

// reserveAddr returns a loopback address that stays reserved until the test ends, and its port.
func reserveAddr(t *testing.T) (addr, port string) {
	t.Helper()
	port = fmt.Sprint(proc.ReservePort(t))
	return "127.0.0.1:" + port, port
}

func addresses(servers map[string]server) map[string]string {
	addrs := map[string]string{}
	for id, s := range servers {
		addrs[id] = s.addr
	}
	return addrs
}
