//go:build containers && linux

package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// addrs returns the sorted addresses of the members that a node lists.
func (b *box) addrs(flags string) (addrs []string) {
	b.engine.Helper()
	var members []struct{ Addr string }
	b.engine.must(json.Unmarshal([]byte(b.exec("members -o json "+flags)), &members))
	for _, m := range members {
		addrs = append(addrs, m.Addr)
	}
	slices.Sort(addrs)
	return addrs
}

// build builds a program of the repository, and returns the mount that puts it in place of a service image's own.
func (e *engine) build(dir string) map[string]string {
	path := filepath.Join(e.dir, filepath.Base(dir))
	cmd := exec.Command("go", "build", "-trimpath", "-o", path, "../../"+dir)
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	e.output(cmd)
	return map[string]string{"/service": path}
}

func loopbackNodeWarnsOnce(e *engine) {
	const warning = "this node listens on loopback"
	cookie := e.newCookie()
	serve := func(alias, args string) *box {
		return e.create(spec{mounts: cookie, network: bridgeNetwork, alias: alias, args: strings.Fields("serve " + args)})
	}

	// Neither node can reach the other.
	a, b := serve("a", "--meet a:7022,b:7022"), serve("b", "--meet a:7022,b:7022")
	a.start()
	b.start()

	// These can join, but cannot be dialed.
	seed := serve("seed", "--container").start()
	joined := serve("", "--meet seed:7022").start()
	overIPv6 := serve("", "--host ::1 --meet ["+seed.ip6+"]:7022").start()
	service := e.start(spec{image: "carts", mounts: cookie, network: bridgeNetwork, env: []string{"CLUSTERLUCK_MEET=seed:7022"}})
	subnet := serve("", "--advertise "+bridgeSubnet).start()

	// This one restores its ring, so it may reach its seed as a member instead.
	s := spec{mounts: maps.Clone(cookie), hostname: "restored", network: bridgeNetwork, env: []string{"CLUSTERLUCK_MEET=seed:7022"}}
	s.mounts["/data"] = e.volume("data")
	restored := e.start(s)
	restored.logs("joined through seed")
	e.stop(restored)
	s.args = []string{"serve", "--data-dir", "/data"}
	restored = e.start(s)

	// These are set up correctly.
	wide := serve("", "--container --meet seed:7022").start()
	local := serve("", "--meet localhost:7023,127.0.0.1:7022").start()

	// The wait outlasts several attempts at the seeds, and a check of the members.
	seed.logs("cannot be dialed at its advertised address|advertises this node's address")
	for _, n := range []*box{a, b, joined, overIPv6, service, subnet, restored} {
		n.logs("WARN.*" + warning + ".*--host, CLUSTERLUCK_HOST")
		n.count(warning, 1)
	}
	local.logs("failed to join")
	for _, n := range []*box{seed, wide, local} {
		n.count(warning, 0)
	}
}

func subnetSelectsTheAddress(e *engine) {
	cookie := e.newCookie()
	for _, tt := range []struct {
		image, env, port string
		ipv6             bool
	}{
		{"clusterluck", "CLUSTERLUCK_ADVERTISE=" + bridgeSubnet, "7022", false},
		{"clusterluck", "CLUSTERLUCK_HOST=" + bridgeSubnet + ":7100", "7100", false},
		{"clusterluck", "CLUSTERLUCK_ADVERTISE=" + bridgeSubnet6, "7022", true},
		{"carts", "CLUSTERLUCK_HOST=[" + bridgeSubnet6 + "]:7100", "7100", true},
	} {
		var nodes []*box
		var want []string
		for range 2 {
			b := e.create(spec{image: tt.image, mounts: cookie, network: overlayNetwork})
			// A load balancer's address is lower, and must not be selected. Nor must a second, higher one.
			b.configure(fmt.Sprintf(`ip addr add 10.244.0.0/32 dev lo
				ip addr add 10.244.0.%[1]d/24 dev eth0; ip addr add fdaa::%[1]d/64 dev eth0 nodad`, 128+b.n))
			ip := b.ip
			if tt.ipv6 {
				ip = b.ip6
			}
			nodes, want = append(nodes, b), append(want, net.JoinHostPort(ip, tt.port))
		}
		for _, b := range nodes {
			b.env = []string{tt.env, "CLUSTERLUCK_MEET=" + want[0]}
			b.start()
		}

		target := "--timeout 3m -H " + want[0]
		nodes[0].exec("wait --nodes 2 --agree " + target)
		nodes[0].exec("check " + target)
		slices.Sort(want)
		if got := nodes[0].addrs(target); !slices.Equal(got, want) {
			e.Errorf("%s: the nodes advertise %q, want %q", tt.env, got, want)
		}
		e.stop(nodes...)
	}

	for _, flag := range []string{"--host", "--advertise"} {
		b := e.start(spec{mounts: cookie, network: overlayNetwork, args: []string{"serve", flag, "10.0.9.0/24"}})
		b.exits(2, "no local address is in the subnet 10.0.9.0/24", b.ip+"/24 (eth0)", b.ip6+"/64 (eth0)", "/16 (eth1)")
	}
}

// Without a subnet, the nodes of an overlay network advertise addresses that lead nowhere.
func warningsNameTheSubnet(e *engine) {
	s := spec{mounts: e.newCookie(), network: overlayNetwork}
	first := e.start(s)
	s.env = []string{"CLUSTERLUCK_MEET=" + first.ip + ":7022"}
	e.start(s)

	first.logs("cannot be dialed at its advertised address.*addr=172.18.0.*a subnet such as")
	out, err := first.command("clusterluck", "check").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "CLUSTERLUCK_ADVERTISE to a subnet") {
		e.Errorf("check: %v\n%s", err, out)
	}
}

func subnetConnectsReplicas(e *engine) {
	url := e.startPostgres()
	s := spec{image: "carts", mounts: e.build("examples/tutorials/seats"), network: overlayNetwork}
	common := []string{"DATABASE_URL=" + url, "CLUSTERLUCK_DATABASE=" + url, "PORT=8080"}

	var replicas []*box
	var want []string
	for _, env := range []string{"CLUSTERLUCK_ADVERTISE=" + bridgeSubnet, "CLUSTERLUCK_HOST=" + bridgeSubnet, "CLUSTERLUCK_HOST=" + bridgeSubnet6} {
		s.env = append([]string{env}, common...)
		b := e.start(s)
		b.logs("serving")
		addr := b.ip + ":7022"
		if strings.HasSuffix(env, bridgeSubnet6) {
			addr = fmt.Sprintf("[%s]:7022", b.ip6)
		}
		replicas, want = append(replicas, b), append(want, addr)
	}

	first := replicas[0]
	e.await("the replicas to agree", func() bool {
		out, err := first.command("clusterluck", "check").Output()
		return err == nil && strings.Contains(string(out), "3 of 3 members responded, and they agree")
	})
	slices.Sort(want)
	if got := first.addrs(""); !slices.Equal(got, want) {
		e.Errorf("the replicas advertise %q, want %q", got, want)
	}

	s.env = common
	e.start(s).logs("cannot be dialed.*CLUSTERLUCK_HOST to a subnet")
}
