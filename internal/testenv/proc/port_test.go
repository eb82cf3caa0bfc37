package proc_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

func TestServerStartsAndRestartsOnAReservedPort(t *testing.T) {
	addr := fmt.Sprint("127.0.0.1:", proc.ReservePort(t))
	if c, err := net.Dial("tcp", addr); err == nil {
		c.Close()
		t.Fatal("the port accepts a connection before a server listens")
	}

	for range 2 {
		l := listen(t, addr)
		c, err := net.Dial("tcp", addr)
		l.Close()
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
}

func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return l
}
