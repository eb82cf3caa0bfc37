package discovery_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
)

// DNS record types and response codes.
const (
	typeA, typeAAAA, typeSRV = 1, 28, 33
	serverFailure, noName    = 2, 3
)

// A server answers DNS queries (RFC 1035) on loopback, over UDP and TCP.
type server struct {
	t   *testing.T
	udp net.PacketConn
	tcp net.Listener

	mu      sync.Mutex
	records map[string][][]byte // encoded records without their name field, by name and type
	codes   map[string]byte     // response codes to return instead of records, by name
	queries map[string]int      // by network
}

func serve(t *testing.T) *server {
	t.Helper()
	s := &server{t: t, records: make(map[string][][]byte), codes: make(map[string]byte), queries: make(map[string]int)}
	var err error
	if s.udp, err = net.ListenPacket("udp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	if s.tcp, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(s.packets)
	running.Go(s.streams)
	t.Cleanup(func() {
		s.udp.Close()
		s.tcp.Close()
		running.Wait()
	})
	return s
}

// resolver returns a resolver that queries s, regardless of the system's DNS
// configuration.
func (s *server) resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		var d net.Dialer
		if strings.HasPrefix(network, "tcp") {
			return d.DialContext(ctx, "tcp", s.tcp.Addr().String())
		}
		return d.DialContext(ctx, "udp", s.udp.LocalAddr().String())
	}}
}

func (s *server) packets() {
	query := make([]byte, 1<<12)
	for {
		n, from, err := s.udp.ReadFrom(query)
		if err != nil {
			return
		}
		answer := s.answer("udp", query[:n])
		if len(answer) > 1232 { // the largest UDP response that Go's resolver accepts
			answer = answer[:12+len(question(query))]
			answer[2] |= 2 // truncated
			copy(answer[6:8], []byte{0, 0})
		}
		if answer != nil {
			_, _ = s.udp.WriteTo(answer, from) // fails if the test ends with a query in flight
		}
	}
}

func (s *server) streams() {
	for {
		c, err := s.tcp.Accept()
		if err != nil {
			return
		}
		size := make([]byte, 2)
		if _, err := io.ReadFull(c, size); err == nil {
			query := make([]byte, binary.BigEndian.Uint16(size))
			if _, err := io.ReadFull(c, query); err == nil {
				answer := s.answer("tcp", query)
				_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...))
			}
		}
		c.Close()
	}
}

// question returns the question of a query: a name, a type and a class.
func question(query []byte) []byte {
	return query[12 : 12+bytes.IndexByte(query[12:], 0)+5]
}

// key returns the key of s.records for a name and a type.
func key(name string, typ uint16) string {
	return string(binary.BigEndian.AppendUint16(domain(name), typ))
}

// domain returns a name in DNS wire format.
func domain(name string) []byte {
	var b []byte
	for label := range strings.SplitSeq(strings.TrimSuffix(name, "."), ".") {
		b = append(append(b, byte(len(label))), label...)
	}
	return append(b, 0)
}

// answer returns the response to a query, or nil to send none.
func (s *server) answer(network string, query []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queries[network]++
	asked := question(query)
	name, typ := asked[:len(asked)-4], asked[len(asked)-4:len(asked)-2]
	code, failed := s.codes[string(name)]
	if code == 0 && failed {
		return nil
	}
	records := s.records[string(name)+string(typ)]
	answer := slices.Concat(query[:2], []byte{0x84, 0x80 | code, 0, 1}, binary.BigEndian.AppendUint16(nil, uint16(len(records))), []byte{0, 0, 0, 0}, asked)
	for _, r := range records {
		answer = append(append(answer, 0xc0, 12), r...) // a pointer to the name in the question
	}
	return answer
}

// set replaces the records of a name. Each value is an IP address or an SRV target and
// port, such as "db-0.test. 7".
func (s *server) set(name string, values ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.codes, string(domain(name)))
	for _, typ := range []uint16{typeA, typeAAAA, typeSRV} {
		delete(s.records, key(name, typ))
	}
	for _, v := range values {
		typ, data := uint16(typeSRV), []byte(nil)
		if ip, err := netip.ParseAddr(v); err == nil {
			typ, data = typeA, ip.AsSlice()
			if ip.Is6() {
				typ = typeAAAA
			}
		} else {
			var target string
			var port uint16
			if _, err := fmt.Sscanf(v, "%s %d", &target, &port); err != nil {
				s.t.Fatal(err)
			}
			data = append(binary.BigEndian.AppendUint16([]byte{0, 1, 0, 1}, port), domain(target)...)
		}
		r := binary.BigEndian.AppendUint16(nil, typ)
		r = append(r, 0, 1, 0, 0, 0, 0) // class and time to live
		r = binary.BigEndian.AppendUint16(r, uint16(len(data)))
		s.records[key(name, typ)] = append(s.records[key(name, typ)], append(r, data...))
	}
}

// refuse makes queries for a name fail with a response code. With code 0 they get no
// response.
func (s *server) refuse(name string, code byte) {
	s.set(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.codes[string(domain(name))] = code
}

// The finder uses Go's resolver against a DNS server on loopback. Names end with a dot, so
// that the machine's search list has no effect.
func TestDNS(t *testing.T) {
	s := serve(t)
	s.set("db.test.", "127.1.0.1", "127.1.0.2", "fd00::1")
	s.set("_clusterluck._tcp.db.test.", "db-0.test. 7", "db-1.test. 8", "db-2.test. 9")
	s.set("db-0.test.", "127.1.0.1")
	s.set("db-1.test.", "fd00::1")
	s.refuse("db-2.test.", noName)
	s.set("_x._tcp.db.test.", "db-0.test. 7", "no/name.test. 8")
	s.refuse("gone.test.", noName)
	s.refuse("broken.test.", serverFailure)
	s.refuse("silent.test.", 0)
	var many []string
	for i := range 200 {
		many = append(many, fmt.Sprintf("127.2.0.%d", i))
	}
	s.set("many.test.", many...)

	tests := []struct {
		seed  string
		want  string // one of the expected addresses
		count int
		err   string
	}{
		{"db.test.:7", "[fd00::1]:7", 3, ""},
		{"srv:db.test.", "[fd00::1]:8", 2, "lookup failed for 1 of 3 SRV targets: lookup db-2.test."},
		{"srv:_x._tcp.db.test.", "127.1.0.1:7", 1, "invalid names"},
		{"many.test.:7", "127.2.0.199:7", 200, ""},
		{"gone.test.:7", "", 0, `seed "gone.test.:7": lookup gone.test.`},
		{"dns+srv:db.test.", "[fd00::1]:8", 2, "lookup failed for 1 of 3 SRV targets: lookup db-2.test."},
		{"srv:gone.test.", "", 0, "lookup _clusterluck._tcp.gone.test."},
		{"broken.test.:7", "", 0, "server misbehaving"},
		{"silent.test.:7", "", 0, "lookup silent.test."},
	}
	for _, tt := range tests {
		t.Run(tt.seed, func(t *testing.T) {
			c := discovery.Config{Seeds: []string{tt.seed}, Resolver: s.resolver(), Timeout: 20 * time.Second}
			if strings.Contains(tt.seed, "silent") {
				c.Timeout = 50 * time.Millisecond
			}
			f, err := discovery.New(c)
			if err != nil {
				t.Fatal(err)
			}
			for a := range f.Answers(t.Context()) {
				if len(a.Addrs) != tt.count || tt.want != "" && !slices.Contains(a.Addrs, tt.want) {
					t.Errorf("addresses %v, want %d with %s", a.Addrs, tt.count, tt.want)
				}
				if text := fmt.Sprint(a.Err); (a.Err != nil) != (tt.err != "") || !strings.Contains(text, tt.err) && tt.err != "" {
					t.Errorf("error %v, want one with %s", a.Err, tt.err)
				}
				var dns *net.DNSError
				if a.Err != nil && !errors.As(a.Err, &dns) {
					t.Errorf("error %v is no DNSError", a.Err)
				}
				break
			}
		})
	}
	if s.mu.Lock(); s.queries["tcp"] == 0 || s.queries["udp"] == 0 {
		t.Errorf("queries by network: %v, want some of each", s.queries)
	}
	s.mu.Unlock()
}

// The pods of a service are added, moved and removed.
func TestChangingAnswers(t *testing.T) {
	s := serve(t)
	f, err := discovery.New(discovery.Config{Seeds: []string{"db.test.:7"}, Resolver: s.resolver(), PauseMin: time.Millisecond, PauseMax: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	steps := [][]string{nil, {"127.1.0.1"}, {"127.1.0.1", "127.1.0.2"}, {"127.1.0.3"}, nil}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for a := range f.Answers(ctx) {
		if len(a.Addrs) != len(steps[0]) {
			continue // the lookup preceded the last change
		}
		for _, ip := range steps[0] {
			if !slices.Contains(a.Addrs, ip+":7") {
				t.Errorf("found %v, want %v", a.Addrs, steps[0])
			}
		}
		if steps = steps[1:]; len(steps) == 0 {
			return
		}
		s.set("db.test.", steps[0]...)
	}
	t.Errorf("%v was never found", steps[0])
}
