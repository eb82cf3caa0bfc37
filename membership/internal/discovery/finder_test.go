package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/discovery"
)

// names is a fake resolver that maps names to addresses, and services to targets. A lookup
// of a name whose only address is "silent" hangs.
type names struct {
	mu      sync.Mutex
	records map[string][]string
	asked   int // total lookups
	busy    int // lookups in flight
}

func (n *names) underWay() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.busy
}

func (n *names) lookup(ctx context.Context, name string) ([]string, error) {
	n.mu.Lock()
	n.asked++
	n.busy++
	values := n.records[name]
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		n.busy--
		n.mu.Unlock()
	}()
	switch {
	case len(values) == 0:
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	case values[0] == "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return values, nil
}

func (n *names) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	if network != "ip" {
		return nil, fmt.Errorf("looked up in network %q", network)
	}
	values, err := n.lookup(ctx, host)
	ips := make([]netip.Addr, len(values))
	for i, v := range values {
		ips[i] = netip.MustParseAddr(v)
	}
	return ips, err
}

func (n *names) LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error) {
	if service != "" || proto != "" {
		return "", nil, fmt.Errorf("looked up service %q of %q", service, proto)
	}
	values, err := n.lookup(ctx, name)
	var records []*net.SRV
	for _, v := range values {
		r := &net.SRV{}
		if _, err := fmt.Sscanf(v, "%s %d", &r.Target, &r.Port); err != nil {
			return "", nil, err
		}
		records = append(records, r)
	}
	return name, records, err
}

// bubble runs a test in a synctest bubble with a finder over names.
func bubble(t *testing.T, c discovery.Config, n map[string][]string, test func(*testing.T, *discovery.Finder, *names)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		r := &names{records: n}
		c.Resolver = r
		if c.Rand == nil {
			c.Rand = rand.New(rand.NewPCG(1, 0))
		}
		f, err := discovery.New(c)
		if err != nil {
			t.Fatal(err)
		}
		test(t, f, r)
	})
}

// answers returns the first n answers, as "seed: addresses; error" in order.
func answers(t *testing.T, f *discovery.Finder, n int) []string {
	t.Helper()
	var texts []string
	for a := range f.Answers(t.Context()) {
		slices.Sort(a.Addrs)
		text := a.Seed + ": " + strings.Join(a.Addrs, " ")
		if a.Err != nil {
			text += "; " + a.Err.Error()
		}
		if texts = append(texts, text); len(texts) == n {
			break
		}
	}
	slices.Sort(texts)
	return texts
}

func TestAnswers(t *testing.T) {
	tests := []struct {
		name  string
		seeds []string
		names map[string][]string
		want  []string
	}{
		{
			"addresses are one seed, each once",
			[]string{"10.0.0.2:7", "10.0.0.1:7", "10.0.0.2:7", "[::1]:7", "[::ffff:10.0.0.1]:7"}, nil,
			[]string{": 10.0.0.1:7 10.0.0.2:7 [::1]:7"},
		},
		{
			"a name has all its addresses",
			[]string{"db:7"}, map[string][]string{"db": {"10.0.0.2", "::ffff:10.0.0.1", "fd00::1", "10.0.0.2"}},
			[]string{"db:7: 10.0.0.1:7 10.0.0.2:7 [fd00::1]:7"},
		},
		{
			"a name without addresses yet",
			[]string{"db:7"}, nil,
			[]string{`db:7: ; seed "db:7": lookup db: no such host`},
		},
		{
			"a service has the addresses of its targets, at their ports",
			[]string{"srv:db"},
			map[string][]string{"_clusterluck._tcp.db": {"a 1", "b 2", "a 1"}, "a": {"10.0.0.1"}, "b": {"10.0.0.2", "10.0.0.3"}},
			[]string{"srv:db: 10.0.0.1:1 10.0.0.2:2 10.0.0.3:2"},
		},
		{
			"a service by its full name",
			[]string{"srv:_x._tcp.db", "_y._udp.db"},
			map[string][]string{"_x._tcp.db": {"a 1"}, "_y._udp.db": {"a 2"}, "a": {"10.0.0.1"}},
			[]string{"_y._udp.db: 10.0.0.1:2", "srv:_x._tcp.db: 10.0.0.1:1"},
		},
		{
			"targets that are gone, and one that says there is no service",
			[]string{"srv:db"}, map[string][]string{"_clusterluck._tcp.db": {"a 1", "b 2", "c 3", ". 0"}, "b": {"10.0.0.2"}},
			[]string{`srv:db: 10.0.0.2:2; seed "srv:db": lookup failed for 2 of 3 SRV targets: lookup X: no such host`},
		},
		{
			"a service that is not there",
			[]string{"srv:db"}, nil,
			[]string{`srv:db: ; seed "srv:db": lookup _clusterluck._tcp.db: no such host`},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, discovery.Config{Seeds: tt.seeds}, tt.names, func(t *testing.T, f *discovery.Finder, _ *names) {
				got := answers(t, f, len(tt.want))
				for i := range got { // the order of the targets is random
					got[i] = strings.NewReplacer("lookup a:", "lookup X:", "lookup c:", "lookup X:").Replace(got[i])
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("answers\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(tt.want, "\n"))
				}
			})
		})
	}
}

// An in-memory network has its own host names, which DNS cannot resolve.
func TestVerbatimNamesAreNotLookedUp(t *testing.T) {
	c := discovery.Config{Seeds: []string{"a:7", "b:7"}, Own: []string{"b:7"}, Verbatim: true}
	bubble(t, c, nil, func(t *testing.T, f *discovery.Finder, n *names) {
		if got := answers(t, f, 2); got[0] != ": a:7" || got[1] != got[0] || n.asked > 0 {
			t.Errorf("answers %q after %d lookups", got, n.asked)
		}
	})
}

func TestNewRejectsInvalidSeeds(t *testing.T) {
	const (
		address = `: want a host and a port, such as "db.example:7022"`
		service = `: want a service name without a port, such as "srv:db.example"`
	)
	for text, want := range map[string]string{
		"": address, "db": address, "db:": address, ":7": address, "db:0": address, "db:65536": address, "db:http": address,
		"fd00::1": address, "[fd00::1]": address,
		"srv:": service, "dns+srv:": service, "dns+srv:db:7": service, "srv:db:7": service, "_x._tcp.db:7": service,
	} {
		_, err := discovery.New(discovery.Config{Seeds: []string{"10.0.0.1:7", text}})
		if want = fmt.Sprintf("seed %q", text) + want; err == nil || err.Error() != want {
			t.Errorf("error %v, want %s", err, want)
		}
	}
}

// A node that listens on the wildcard address is reachable at every local address, and its
// own service name resolves to it.
func TestOwnAddressesAreOmitted(t *testing.T) {
	machine := func() ([]net.Addr, error) {
		return []net.Addr{
			&net.IPNet{IP: net.IPv4(127, 0, 0, 1), Mask: net.CIDRMask(8, 32)},
			&net.IPNet{IP: net.IPv4(10, 0, 0, 1), Mask: net.CIDRMask(24, 32)},
			&net.IPNet{IP: net.ParseIP("fd00::1"), Mask: net.CIDRMask(64, 128)},
		}, nil
	}
	broken := func() ([]net.Addr, error) { return nil, errors.New("no interfaces") }
	all := map[string][]string{"db": {"127.0.0.1", "10.0.0.1", "10.0.0.2", "fd00::1"}}
	tests := []struct {
		own        string
		interfaces func() ([]net.Addr, error)
		want       string
	}{
		{":7", machine, "10.0.0.2:7"},
		{"0.0.0.0:7", machine, "10.0.0.2:7"},
		{"[::]:7", machine, "10.0.0.2:7"},
		{"[::ffff:10.0.0.1]:7", machine, "10.0.0.2:7 127.0.0.1:7 [fd00::1]:7"},
		{"10.0.0.1:7", machine, "10.0.0.2:7 127.0.0.1:7 [fd00::1]:7"},
		{"db:7", machine, "10.0.0.1:7 10.0.0.2:7 127.0.0.1:7 [fd00::1]:7"},
		{":8", machine, "10.0.0.1:7 10.0.0.2:7 127.0.0.1:7 [fd00::1]:7"}, // another node of this machine
		{":7", broken, "10.0.0.1:7 10.0.0.2:7 127.0.0.1:7 [fd00::1]:7"},
		{"nonsense", machine, "10.0.0.1:7 10.0.0.2:7 127.0.0.1:7 [fd00::1]:7"},
	}
	for _, tt := range tests {
		t.Run(tt.own, func(t *testing.T) {
			c := discovery.Config{Seeds: []string{"db:7"}, Own: []string{tt.own}, Interfaces: tt.interfaces}
			bubble(t, c, all, func(t *testing.T, f *discovery.Finder, _ *names) {
				if got := answers(t, f, 1)[0]; got != "db:7: "+tt.want {
					t.Errorf("answer %q, want %q", got, tt.want)
				}
			})
		})
	}
}

// All nodes resolve the same names. If they dialed in the same order, the first address
// would receive every join. The order must depend on Config.Rand, and not on the order of
// the DNS response.
func TestAddressOrderIsShuffled(t *testing.T) {
	zone := map[string][]string{"a": {"10.0.0.1"}, "b": {"10.0.0.2"}, "c": {"10.0.0.3"}}
	zone["db"] = []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
	zone["_clusterluck._tcp.db"] = []string{"a 7", "b 7", "c 7"}
	for i := range 40 { // more targets than one round resolves
		zone["_clusterluck._tcp.many"] = append(zone["_clusterluck._tcp.many"], fmt.Sprintf("a %d", i+1))
	}
	for _, name := range []string{"db:7", "srv:db", "srv:many"} {
		first := make(map[string]int)
		for seed := range uint64(200) {
			var orders []string
			for range 2 {
				c := discovery.Config{Seeds: []string{name}, Rand: rand.New(rand.NewPCG(seed, 0))}
				bubble(t, c, zone, func(t *testing.T, f *discovery.Finder, _ *names) {
					for a := range f.Answers(t.Context()) {
						orders = append(orders, strings.Join(a.Addrs, " "))
						break
					}
				})
				for _, values := range zone {
					slices.Reverse(values)
				}
			}
			if orders[0] != orders[1] {
				t.Fatalf("%s, seed %d: order %s, and then %s", name, seed, orders[0], orders[1])
			}
			first[strings.Fields(orders[0])[0]]++
		}
		for _, addr := range []string{"10.0.0.1:7", "10.0.0.2:7", "10.0.0.3:7"} {
			if name != "srv:many" && first[addr] < 40 { // 67 are expected, with a standard deviation of 7
				t.Errorf("%s: %s was first %d times of 200", name, addr, first[addr])
			}
		}
	}
}

// Each seed yields all of its addresses, even those shared with another seed, since the
// other seed's lookup may hang.
func TestSeedsShareAddresses(t *testing.T) {
	c := discovery.Config{Seeds: []string{"x:7", "y:7"}}
	records := map[string][]string{"x": {"10.0.0.1", "10.0.0.2"}, "y": {"10.0.0.2", "10.0.0.3"}}
	bubble(t, c, records, func(t *testing.T, f *discovery.Finder, _ *names) {
		want := []string{"x:7: 10.0.0.1:7 10.0.0.2:7", "y:7: 10.0.0.2:7 10.0.0.3:7"}
		if got := answers(t, f, 2); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestSilentTargetDoesNotDelayOthers(t *testing.T) {
	records := map[string][]string{"_clusterluck._tcp.db": {"a 7", "b 7"}, "a": {"10.0.0.1"}, "b": {"silent"}}
	bubble(t, discovery.Config{Seeds: []string{"srv:db"}}, records, func(t *testing.T, f *discovery.Finder, _ *names) {
		start := time.Now()
		got := answers(t, f, 1)
		if took := time.Since(start); got[0] != "srv:db: 10.0.0.1:7" || took != 2*time.Second {
			t.Errorf("got %q after %v, want the address of a after 2s", got, took)
		}
	})
}

// A service with many targets costs a bounded number of lookups per round, and every
// target is eventually resolved.
func TestLargeService(t *testing.T) {
	zone := make(map[string][]string)
	for i := range 100 {
		name := fmt.Sprintf("db-%d", i)
		zone[name] = []string{fmt.Sprintf("10.0.0.%d", i)}
		zone["_clusterluck._tcp.db"] = append(zone["_clusterluck._tcp.db"], name+" 7")
	}
	bubble(t, discovery.Config{Seeds: []string{"srv:db"}}, zone, func(t *testing.T, f *discovery.Finder, _ *names) {
		found, count := make(map[string]bool), 0
		for a := range f.Answers(t.Context()) {
			if len(a.Addrs) != 32 || a.Err != nil {
				t.Fatalf("%d addresses, error %v, want 32", len(a.Addrs), a.Err)
			}
			for _, addr := range a.Addrs {
				found[addr] = true
			}
			if count++; count == 40 { // each is still missing with a chance of 0.68^40 = 2e-7
				break
			}
		}
		if len(found) != 100 {
			t.Errorf("%d of 100 targets were ever found", len(found))
		}
	})
}
