package lan_test

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
)

// echo runs an echo server on a host until the test ends.
func echo(t *testing.T, h *lan.Host) {
	t.Helper()
	var l net.Listener
	var err error
	h.Do(func() { l, err = net.Listen("tcp", h.Addr) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(conn, conn) }()
		}
	}()
}

// say sends a word, and returns the echo.
func say(t *testing.T, conn net.Conn, word string, within time.Duration) (string, error) {
	t.Helper()
	if _, err := io.WriteString(conn, word); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(within)); err != nil {
		t.Fatal(err)
	}
	back := make([]byte, len(word))
	_, err := io.ReadFull(conn, back)
	return string(back), err
}

// Both kinds of network inject exactly the requested faults. If namespaces are
// unavailable, both use loopback, and the test logs the reason.
func TestNetworks(t *testing.T) {
	best, why, err := lan.Open()
	if err != nil {
		t.Fatal(err)
	}
	if why != nil {
		t.Logf("no namespaces: %v", why)
	}
	relay, err := lan.Loopback()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []lan.Net{best, relay} {
		t.Run(n.Kind(), func(t *testing.T) { testNetwork(t, n) })
	}
}

func testNetwork(t *testing.T, n lan.Net) {
	defer n.Close()
	hosts := make([]*lan.Host, 3)
	for i, name := range []string{"a", "b", "c"} {
		var err error
		if hosts[i], err = n.Add(name, ""); err != nil {
			t.Fatal(err)
		}
	}
	a, b, c := hosts[0], hosts[1], hosts[2]
	if _, err := a.Dial(t.Context(), b.Addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dialing an address without a listener returned %v", err)
	}
	echo(t, b)
	conn, err := a.Dial(t.Context(), b.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const soon, long = 100 * time.Millisecond, time.Minute
	if got, err := say(t, conn, "hello", long); got != "hello" {
		t.Fatalf("received %q, %v", got, err)
	}

	end := n.Disturb(lan.Trouble{From: []string{"b"}, To: []string{"a"}, Cut: true})
	if got, err := say(t, conn, "still there?", soon); err == nil {
		t.Errorf("received %q through a cut", got)
	}
	ctx, cancel := context.WithTimeout(t.Context(), soon)
	defer cancel()
	if _, err := a.Dial(ctx, b.Addr); err == nil {
		t.Error("connects through a cut")
	}
	other, err := c.Dial(t.Context(), b.Addr)
	if err != nil {
		t.Fatalf("the cut is on another way, too: %v", err)
	}
	defer other.Close()
	end()
	if err := conn.SetReadDeadline(time.Now().Add(long)); err != nil {
		t.Fatal(err)
	}
	back := make([]byte, len("still there?"))
	if _, err := io.ReadFull(conn, back); err != nil || string(back) != "still there?" {
		t.Errorf("the data held up by the cut arrived as %q, %v", back, err)
	}

	defer n.Disturb(lan.Trouble{From: []string{"b"}, Flip: 1})()
	if got, err := say(t, other, "hello", long); err != nil || got == "hello" {
		t.Errorf("through a way that changes bits comes %q, %v", got, err)
	}
}
