//go:build rollout

package lan_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/transport"
)

// A restart is one way to replace a member's process.
type restart struct {
	newAddr bool // the old address drops packets from then on
	newID   bool
	leave   bool
}

func TestRolloutsFailNoCall(t *testing.T) {
	testRollouts(t, false, map[string]restart{
		"new address, Close": {newAddr: true},
		"new ID, Leave":      {newAddr: true, newID: true, leave: true},
	})
}

func TestRolloutsOfAPoolLoseNothing(t *testing.T) {
	testRollouts(t, true, map[string]restart{
		"same address, Close": {},
		"same address, Leave": {leave: true},
		"new address, Close":  {newAddr: true},
		"new address, Leave":  {newAddr: true, leave: true},
		"new ID, Close":       {newAddr: true, newID: true},
		"new ID, Leave":       {newAddr: true, newID: true, leave: true},
	})
}

// testRollouts lets five members and a client send steady requests through ten rolling restarts of each kind.
// Pools also have a client that only casts.
func testRollouts(t *testing.T, pool bool, restarts map[string]restart) {
	for name, how := range restarts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t)
			for i := range 5 {
				spec := podSpec{ID: fmt.Sprint("n", i), Join: d.addrs(), Load: true, Pool: pool, Leave: how.leave}
				d.members = append(d.members, d.start(d.newHost(), spec))
			}
			clients := []*pod{d.start(d.newHost(), podSpec{Client: true, Join: d.addrs(), Load: true, Pool: pool})}
			if pool {
				clients = append(clients, d.startProducer(1<<10))
			}
			d.awaitOneRing()

			// The longest pause outlasts a request, so waiting for the next process does not save it.
			pauses := []time.Duration{0, 200 * time.Millisecond, time.Second, 3 * time.Second}
			for step := range 10 * len(d.members) {
				d.replace(step%len(d.members), how, pauses[step%len(pauses)])
			}

			// Requests would fail once too few members are left.
			for _, p := range clients {
				d.stop(p)
			}
			for _, p := range d.members {
				fmt.Fprintln(p.Input)
				p.Match(t, `(?m)^idle$`)
			}
			for _, p := range d.members {
				d.stop(p)
			}
			d.checkOutcomes()
		})
	}
}

func TestRolloutsOfAPoolOutlastAPausedWorker(t *testing.T) {
	d := newDeployment(t)
	for i := range 3 {
		d.members = append(d.members, d.start(d.newHost(), podSpec{ID: fmt.Sprint("n", i), Join: d.addrs(), Load: true, Pool: true}))
	}

	// The buffers of the paused worker must fill up over a second before it is declared down, which can take only two.
	producer := d.startProducer(240 << 10)
	d.awaitOneRing()
	<-time.After(time.Second) // the producer obtains its permits

	d.members[1].Signal(t, syscall.SIGSTOP)
	blocked, err := time.ParseDuration(producer.Match(t, `(?m)^resumed after (.*)\n`)[1])
	if err != nil || blocked > 10*time.Second {
		t.Errorf("the producer was blocked for %v, %v", blocked, err)
	}
	t.Log("the producer was blocked for", blocked)
}

// The only seed is HAProxy, which passes each connection to a random node.
func TestStartsBehindABalancerFormOneRing(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t)
			hosts := make([]*lan.Host, 6)
			for i := range hosts {
				hosts[i] = d.newHost()
			}
			balancer := d.startBalancer(hosts)

			random := rand.New(rand.NewPCG(seed, 0))
			for _, h := range hosts {
				<-time.After(time.Duration(random.IntN(10)) * time.Millisecond)
				d.members = append(d.members, d.start(h, podSpec{ID: h.Name, Join: []string{balancer}}))
			}
			d.awaitOneRing()
		})
	}
}

// A deployment is a set of processes, each in its own network namespace.
type deployment struct {
	*testing.T
	net      lan.Net
	cookie   string
	hosts    int
	members  []*pod
	outcomes map[string]int // the sum of the tallies of the processes that have exited
}

// A pod is a running process.
type pod struct {
	*proc.Process
	spec podSpec
	host *lan.Host
}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{T: t, cookie: transport.NewCookie(), outcomes: make(map[string]int)}
	network, why, err := lan.Open()
	d.must(err)
	t.Cleanup(network.Close)
	if why != nil {
		t.Fatalf("this test needs root, to create namespaces: %v", why)
	}
	d.net = network
	return d
}

// checkOutcomes checks that no request has failed, and that each cast was handled once.
func (d *deployment) checkOutcomes() {
	once := 0
	for outcome, runs := range d.outcomes {
		if strings.HasPrefix(outcome, handledPrefix) && runs == 1 {
			once++
		}
	}
	calls, casts, failed := d.outcomes["calls"], d.outcomes["casts"], d.outcomes["failed"]
	if calls == 0 || failed > 0 || once != casts {
		d.Errorf("%d of %d requests failed, and %d of %d casts were handled once", failed, calls+casts, once, casts)
	}
	for _, name := range []string{"calls", "casts", "restarts"} {
		d.Attr(name, strconv.Itoa(d.outcomes[name]))
	}
}

func (d *deployment) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *deployment) newHost() *lan.Host {
	d.hosts++
	h, err := d.net.Add(fmt.Sprint("h", d.hosts), "")
	d.must(err)
	return h
}

// run starts a command on a host.
func (d *deployment) run(h *lan.Host, cmd *exec.Cmd) (p *proc.Process) {
	var err error
	lan.Bind(cmd)
	h.Do(func() { p, err = proc.Start(cmd) })
	d.must(err)
	d.Cleanup(p.Kill)
	return p
}

// start starts a pod. If that sends requests, it waits until they have begun.
func (d *deployment) start(h *lan.Host, spec podSpec) *pod {
	spec.Cookie = d.cookie
	if !spec.Client {
		spec.Addr = h.Addr
	}
	text, err := json.Marshal(spec)
	d.must(err)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), podEnv+"="+string(text))

	p := &pod{Process: d.run(h, cmd), spec: spec, host: h}
	if spec.Load {
		p.Match(d, `(?m)^ready$`)
	}
	return p
}

func (d *deployment) startProducer(castSize int) *pod {
	return d.start(d.newHost(), podSpec{Client: true, Join: d.addrs(), Load: true, Pool: true, CastSize: castSize})
}

// stop stops a pod gracefully, and collects its tally and its warnings.
func (d *deployment) stop(p *pod) {
	p.Input.Close()
	var counts map[string]int
	d.must(json.Unmarshal([]byte(p.Match(d, `(?m)^tally (.*)\n`)[1]), &counts))
	if err := p.Wait(); err != nil {
		d.Fatalf("%s: %v\n%s", p.spec.ID, err, p.Text())
	}

	for outcome, n := range counts {
		d.outcomes[outcome] += n
	}
	for line := range strings.Lines(p.Text()) {
		if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
			d.Log(line)
		}
	}
}

// replace restarts member i after a pause, and waits until all members see the new process.
func (d *deployment) replace(i int, how restart, pause time.Duration) {
	old := d.members[i]
	d.stop(old)
	d.outcomes["restarts"]++
	spec, host := old.spec, old.host
	if how.newAddr {
		d.net.Disturb(lan.Trouble{To: []string{host.Name}, Cut: true})
		host = d.newHost()
	}
	if how.newID {
		spec.ID += "x"
	}
	<-time.After(pause)

	spec.Join = slices.Delete(d.addrs(), i, i+1)
	d.members[i] = d.start(host, spec)
	d.awaitOneRing()
}

func (d *deployment) addrs() (addrs []string) {
	for _, p := range d.members {
		addrs = append(addrs, p.spec.Addr)
	}
	return addrs
}

// awaitOneRing waits until each member lists exactly the running members as alive.
func (d *deployment) awaitOneRing() {
	want := slices.Sorted(slices.Values(d.addrs()))
	for _, p := range d.members {
		d.must(p.Await(func(context.Context) error {
			var got []string
			for line := range strings.Lines(p.Text()) {
				if addrs, ok := strings.CutPrefix(line, "alive:"); ok {
					got = slices.Sorted(strings.FieldsSeq(addrs))
				}
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("%s lists %v, want %v", p.spec.ID, got, want)
			}
			return nil
		}))
	}
}

// startBalancer starts HAProxy on a host of its own, and returns its address.
func (d *deployment) startBalancer(backends []*lan.Host) string {
	h := d.newHost()
	config := `global
	maxconn 200
listen seed
	mode tcp
	balance random(1)
	option redispatch 1
	timeout connect 1s
	timeout client 5m
	timeout server 5m
	bind ` + h.Addr + "\n"
	for _, b := range backends {
		config += fmt.Sprintf("\tserver %s %s weight 100\n", b.Name, b.Addr)
	}
	file := filepath.Join(d.TempDir(), "haproxy.cfg")
	d.must(os.WriteFile(file, []byte(config), 0o600))

	d.must(d.run(h, exec.Command("haproxy", "-db", "-f", file)).Await(func(ctx context.Context) error {
		conn, err := h.Dial(ctx, h.Addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	return h.Addr
}
