package membership_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/longwork"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// These environment variables make the test binary run as a node.
const (
	nodeEnv   = "CLUSTERLUCK_TEST_NODE" // the node's ID
	dirEnv    = "CLUSTERLUCK_TEST_DIR"
	joinEnv   = "CLUSTERLUCK_TEST_JOIN"
	cookieEnv = "CLUSTERLUCK_TEST_COOKIE"
	lanEnv    = "CLUSTERLUCK_TEST_LAN" // selects the default profile
)

// clientProcess is the ID with which a process runs as a client.
const clientProcess = "client"

func TestMain(m *testing.M) {
	if os.Getenv(nodeEnv) == "" {
		testenv.PreferOneCPU()
		testenv.Main(m)
	}
	if err := runNode(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func processConfig(id, cookie string) membership.Config {
	return membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local}
}

// runNode runs a node until standard input is closed, and prints its events. Each input
// line holds the ID and the address of a node to insert, or a command of [runCommand].
func runNode() error {
	config := processConfig(os.Getenv(nodeEnv), os.Getenv(cookieEnv))
	config.Dir = os.Getenv(dirEnv)
	if os.Getenv(lanEnv) != "" {
		config.Profile = membership.LAN
	}
	config.Client = config.ID == clientProcess
	if join := os.Getenv(joinEnv); join != "" {
		config.Join = []string{join}
	}
	ctx, cancel := context.WithCancel(context.Background())
	c, err := membership.Start(ctx, config)
	if err != nil {
		cancel()
		return err
	}
	go func() {
		defer cancel()
		load := &longwork.Load{Length: 30 * time.Second, Fail: func(err error) { fmt.Println("$failed", err) }}
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			id, addr, _ := strings.Cut(lines.Text(), " ")
			if strings.HasPrefix(id, "$") {
				fmt.Println("$done", runCommand(ctx, c, load, id, strings.Fields(addr)))
			} else if err := c.Insert(ctx, membership.Node{ID: id, Addr: addr}); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}()
	fmt.Println("listens at", c.Addr())
	for e := range c.EventsSince(ctx, 0) {
		fmt.Println(e.Kind, e.Node, e.By, e.Reason)
	}
	<-ctx.Done() // a command may have closed the node
	return c.Close()
}

// runCommand executes a command of the parent process, and returns its result.
func runCommand(ctx context.Context, c *membership.Cluster, load *longwork.Load, command string, args []string) any {
	switch command {
	case "$serve":
		return errors.Join(longwork.Serve(c.Kernel()), c.WaitConverged(ctx))
	case "$count":
		return errors.Join(serveCounter(c), c.WaitConverged(ctx))
	case "$counted":
		n, err := genserver.Call[int](ctx, c.Kernel(), "counter", "add", 0)
		if err != nil {
			return err
		}
		return n
	case "$cast":
		// Exit at once, as a program does whose main function returns.
		fmt.Println("$done", errors.Join(castBurst(ctx, c), c.Close()))
		os.Exit(0)
	case "$open":
		for _, id := range args {
			load.Open(c.Kernel(), id)
		}
		return nil
	case "$stop":
		return load.Stop()
	case "$kept":
		return len(slices.DeleteFunc(c.Kernel().Peers(), func(p transport.PeerInfo) bool { return !p.Kept }))
	case "$leave":
		_, err := c.Leave(ctx)
		return err
	}
	return "unknown command"
}

func serveCounter(c *membership.Cluster) error {
	_, err := genserver.Start(c.Kernel(), "counter", func(_ context.Context, s *genserver.Server) error {
		sum := 0
		genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, n int) (int, error) {
			sum += n
			return sum, nil
		})
		return nil
	})
	return err
}

const burstLen = 20_000

// castBurst casts to the owners of many keys, as soon as the node has a ring.
func castBurst(ctx context.Context, c *membership.Cluster) error {
	err := c.WaitConverged(ctx)
	for key := 0; key < burstLen && err == nil; key++ {
		err = genserver.Cast(ctx, c.Kernel(), "counter@"+c.Owner(strconv.Itoa(key)), "add", 1)
	}
	return err
}

// A process is a node that runs in a child process.
type process struct {
	*proc.Process
	t        *testing.T
	id, addr string
}

func startProcess(t *testing.T, id, dir, join string) *process {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), nodeEnv+"="+id, dirEnv+"="+dir, joinEnv+"="+join, cookieEnv+"="+cookie)
	cmd.Stderr = os.Stderr
	p := &process{Process: proc.New(t, cmd), t: t, id: id}
	p.addr = strings.TrimPrefix(p.wait("listens at "), "listens at ")
	return p
}

// wait returns the next line that begins with prefix.
func (p *process) wait(prefix string) string {
	p.t.Helper()
	for {
		line := p.Line(p.t)
		if strings.HasPrefix(line, "$failed") {
			p.t.Error(line)
		}
		if strings.HasPrefix(line, prefix) {
			return line
		}
	}
}

// send starts a command of [runCommand], and result waits for it.
func (p *process) send(words ...string) { fmt.Fprintln(p.Input, strings.Join(words, " ")) }

func (p *process) result() string {
	p.t.Helper()
	return strings.TrimPrefix(p.wait("$done "), "$done ")
}

// do runs a command that returns an error.
func (p *process) do(words ...string) {
	p.t.Helper()
	p.send(words...)
	if got := p.result(); got != "<nil>" {
		p.t.Fatalf("%s: %s: %s", p.id, words[0], got)
	}
}

// waitForDisk waits until a state file in dir contains addr.
func waitForDisk(t *testing.T, dir, addr string) {
	t.Helper()
	late := time.After(30 * time.Second)
	for {
		for _, p := range states(dir) {
			if data, _ := os.ReadFile(p); bytes.Contains(data, []byte(addr)) {
				return
			}
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-late:
			t.Fatalf("the disk in %s does not know %s", dir, addr)
		}
	}
}

// Three processes use real sockets, disks and clocks. One is killed, and restarts on
// another port with its old weight. It is then killed again, and removed while it is down.
// After a restart it learns of the removal, and its later changes do not affect the ring.
func TestProcesses(t *testing.T) {
	c, err := membership.Start(t.Context(), processConfig("n1", cookie))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	seen := uint64(0)
	wait := func(kind membership.EventKind, node string) {
		t.Helper()
		for e := range c.EventsSince(ctx, seen) {
			seen = e.Seq
			if e.Kind == kind && e.Node == node {
				return
			}
		}
		t.Fatalf("n1 emitted no event for %s of kind %s", node, kind)
	}

	disk := t.TempDir()
	n2, n3 := startProcess(t, "n2", t.TempDir(), c.Addr()), startProcess(t, "n3", disk, c.Addr())
	n2.wait("up n3")
	n3.wait("up n2")
	if err := c.WaitConverged(ctx); err != nil {
		t.Fatal(err)
	}

	if err := c.Update(ctx, membership.Node{ID: "n3", Weight: 7}); err != nil {
		t.Fatal(err)
	}
	n3.wait("reweighted n3")
	waitForDisk(t, disk, n2.addr)
	n3.Kill()
	wait(membership.Down, "n3")
	n2.wait("down n3")
	before := n3.addr
	n3 = startProcess(t, "n3", disk, "")
	wait(membership.Up, "n3")
	n2.wait("up n3")
	if m, _ := c.Member("n3"); m.Addr != n3.addr || m.Addr == before || m.Weight != 7 {
		t.Errorf("n3 was at %s and is at %s, and n1 has %+v", before, n3.addr, m)
	}

	n3.Kill()
	wait(membership.Down, "n3")
	if err := c.Remove(ctx, "n3"); err != nil {
		t.Fatal(err)
	}
	n2.wait("exited n3 n1 removed")
	n3 = startProcess(t, "n3", disk, "")
	n3.wait("ousted n3 n1 removed")
	fmt.Fprintln(n3.Input, "x 127.0.0.1:1")
	fmt.Fprintln(n3.Input, "n1", c.Addr())
	n3.wait("foreign n1")
	if err := c.WaitConverged(ctx); err != nil {
		t.Error(err)
	}
	if got := ids(c); got != "n1 n2" {
		t.Errorf("the ring is %q", got)
	}
}

// Twelve processes keep 30-second calls and streams, and monitors, open between all pairs. Twelve
// more join, which makes the mesh sparse, and leave again.
func TestProcessesKeepLongWorkAcrossTheMeshLimit(t *testing.T) {
	if !testenv.Long() {
		t.Skip("takes a minute; run it with -long")
	}
	t.Setenv(lanEnv, "1")
	var nodes []*process
	grow := func(size int) {
		for len(nodes) < size {
			seed := ""
			if len(nodes) > 0 {
				seed = nodes[0].addr
			}
			p := startProcess(t, fmt.Sprint("n", len(nodes)), "", seed)
			p.do("$serve")
			nodes = append(nodes, p)
		}
	}
	awaitNeighbors := func(least, most int) {
		for _, p := range nodes {
			testenv.Await(t, time.Minute, fmt.Sprintf("%s has %d to %d neighbors", p.id, least, most), func() bool {
				p.send("$kept")
				kept, _ := strconv.Atoi(p.result())
				return least <= kept && kept <= most
			})
		}
		<-time.After(15 * time.Second) // longer than the graceful close of a link
	}

	grow(12)
	for _, p := range nodes {
		for _, other := range nodes {
			if other != p {
				p.do("$open", other.id)
			}
		}
	}
	grow(24)
	awaitNeighbors(1, 8)
	for _, p := range nodes[12:] {
		p.do("$leave")
		p.Input.Close()
	}
	nodes = nodes[:12]
	awaitNeighbors(11, 11)

	for _, p := range nodes {
		p.send("$stop")
	}
	total := 0
	for _, p := range nodes {
		finished, _ := strconv.Atoi(p.result())
		total += finished
	}
	if want := 12 * 11 * 2 * 2; total < want {
		t.Errorf("%d calls and streams have finished, want two rounds of them, %d", total, want)
	}
	t.Attr("finished", strconv.Itoa(total))
}

func TestProcessesReceiveAllCastsOfAShortLivedClient(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Setenv(lanEnv, "1")
	members := []*process{startProcess(t, "n0", "", "")}
	for len(members) < testenv.Size(4, 20, 20) {
		members = append(members, startProcess(t, fmt.Sprint("n", len(members)), "", members[0].addr))
	}
	for _, p := range members {
		p.do("$count")
	}
	counted := func() (sum int) {
		for _, p := range members {
			p.send("$counted")
			n, err := strconv.Atoi(p.result())
			if err != nil {
				t.Fatal(err)
			}
			sum += n
		}
		return sum
	}

	for round := 1; round <= testenv.Size(1, 2, 10); round++ {
		startProcess(t, clientProcess, "", members[0].addr).do("$cast")
		for began := time.Now(); counted() != round*burstLen; elapse(10 * time.Millisecond) {
			if time.Since(began) > 30*time.Second {
				t.Fatalf("the members handled %d of %d casts", counted(), round*burstLen)
			}
		}
	}
}
