package main

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/visits"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Three processes run with the default profile, and the packets between a and b are lost.
func TestProcessesRelayAroundACutLink(t *testing.T) {
	if !testenv.Long() {
		t.Skip("takes a minute of real time; run with -long")
	}
	aToB := lan.Trouble{From: []string{"a"}, To: []string{"b"}, Cut: true}
	bToA := lan.Trouble{From: []string{"b"}, To: []string{"a"}, Cut: true}
	for name, cuts := range map[string][]lan.Trouble{"cut": {aToB, bToA}, "outbound cut": {aToB}, "inbound cut": {bToA}} {
		for _, secure := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/TLS=%v", name, secure), func(t *testing.T) {
				t.Parallel()
				startTriangle(t, secure).testCut(cuts)
			})
		}
	}
}

// A triangle is the processes a, b and c, which host the entities of package visits.
type triangle struct {
	*testing.T
	net       lan.Net
	nodes     map[string]*stage.Node
	adminHost *lan.Host
	flags     []string // the credentials of a command
	admin     map[string]*client.Client
}

func startTriangle(t *testing.T, secure bool) *triangle {
	network, why, err := lan.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.Close)
	if t.Log(network.Kind()); why != nil {
		t.Log("no namespaces:", why)
	}
	s, remove, err := stage.NewTemp()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(remove)
	g := &triangle{T: t, net: network, nodes: map[string]*stage.Node{}, admin: map[string]*client.Client{}}
	ids, hosts := []string{"a", "b", "c"}, map[string]*lan.Host{}
	var ips []net.IP
	for _, id := range append(ids, "admin") {
		g.ok(os.MkdirAll(s.Folder(id), 0o700))
		hosts[id], err = network.Add(id, s.Folder(id))
		g.ok(err)
		ip, _, _ := net.SplitHostPort(hosts[id].Addr)
		ips = append(ips, net.ParseIP(ip))
	}
	setup, config := stage.Setup{Visits: true}, client.Config{Cookie: s.Cookie, Network: hosts["admin"]}
	g.adminHost, g.flags = hosts["admin"], []string{"--cookie-file", secretFile(t, s.Cookie)}
	if secure {
		setup.TLS = issue(t, func(c *x509.Certificate) { c.IPAddresses = ips }, "node")
		in := func(name string) string { return filepath.Join(setup.TLS, name) }
		g.flags = append(g.flags, "--tls-ca", in("ca.pem"), "--tls-cert", in("node.pem"), "--tls-key", in("node.key"))
		config.TLS, err = app.TLSFiles{CA: in("ca.pem"), Cert: in("node.pem"), Key: in("node.key")}.Config()
		g.ok(err)
	}
	for _, id := range ids {
		setup.ID = id
		n, err := s.StartOn(hosts[id], setup)
		t.Cleanup(n.Kill)
		g.ok(err)
		g.nodes[id], setup.Join, config.Addr = n, []string{n.Addr}, n.Addr
		g.admin[id], err = client.Dial(t.Context(), config)
		g.ok(err)
		t.Cleanup(g.admin[id].Abort)
	}
	for _, id := range ids {
		g.awaitStatus(id, "all 3 members agree")
	}
	for _, id := range ids {
		_, err := g.call(id, visits.Host, "")
		g.ok(err)
	}
	return g
}

func (g *triangle) testCut(cuts []lan.Trouble) {
	const keys = 200
	visitAll := func(from string, want int) {
		g.Helper()
		for i := range keys {
			if got, err := g.call(from, visits.Add, fmt.Sprint("key", i)); err != nil || got != want {
				g.Fatalf("key %d through %s: got %d, %v, want %d", i, from, got, err, want)
			}
		}
	}
	visitAll("a", 1)
	ofB := g.keyOf("b")
	var heals []func()
	for _, cut := range cuts {
		heals = append(heals, g.net.Disturb(cut))
	}
	began := time.Now()
	// The cut lasts, so only a relay can end this wait. TestCutLinkIsRelayedUntilItHeals in
	// membership limits its duration, on a fake clock.
	testenv.Await(g.T, time.Minute, "a call from a to b to succeed", func() bool {
		_, err := g.call("a", visits.Add, ofB)
		return err == nil
	})
	g.Logf("calls succeed again after %v", time.Since(began))
	visitAll("b", 2)
	g.awaitStatus("a", "relayed: b")
	g.awaitStatus("b", "via c")

	ctx, cancel := context.WithTimeout(g.Context(), time.Minute)
	defer cancel()
	g.ok(g.admin["a"].Drain(ctx))
	for _, heal := range heals {
		heal()
	}
	g.awaitStatus("a", "all 3 members agree; drained: a\n")
	g.nodes["a"].Kill()
	visitAll("c", 3)
	g.Attr("cuts", "1")
	g.Attr("entities", fmt.Sprint(keys))
}

func (g *triangle) ok(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

// call sends an event to the gateway of a node.
func (g *triangle) call(id, event, key string) (int, error) {
	ctx, cancel := context.WithTimeout(g.Context(), time.Minute)
	defer cancel()
	return genserver.Call[int](ctx, g.admin[id].Kernel, visits.Gateway+"@"+id, event, key)
}

// keyOf returns a key that belongs to the node.
func (g *triangle) keyOf(id string) string {
	for i := 0; ; i++ {
		key := fmt.Sprint("probe", i)
		owners, err := g.admin[id].Owners(g.Context(), key, 1)
		if g.ok(err); owners[0] == id {
			return key
		}
	}
}

// awaitStatus waits until the output of the status command for a node contains want.
func (g *triangle) awaitStatus(id, want string) {
	g.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		var out strings.Builder
		execute(g.Context(), &app.Env{
			Stdout: &out, Stderr: &out, Now: time.Now, Getenv: func(string) string { return "" }, Network: g.adminHost,
			Args: append([]string{"status", "-H", g.nodes[id].Addr}, g.flags...),
		})
		if strings.Contains(out.String(), want) {
			return
		}
		if time.Now().After(deadline) {
			g.Fatalf("the status of %s lacks %q:\n%s", id, want, &out)
		}
	}
}
