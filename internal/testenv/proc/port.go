package proc

import (
	"net"
	"testing"
)

// ReservePort returns a TCP port of 127.0.0.1 for a server that cannot report its own port, or that
// must restart on the same one. The port refuses connections while no server listens on it. On Unix,
// the server must set SO_REUSEADDR, as Go programs and database servers do.
//
// Until the test ends, Linux assigns the port to no other listener or connection. Other systems are
// not known to guarantee that.
func ReservePort(t testing.TB) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	// An accepted connection keeps the port in use after its listener closes. Unlike a socket that
	// is only bound, it lets a server listen there on every system.
	dialed, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close() })
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })

	return l.Addr().(*net.TCPAddr).Port
}
