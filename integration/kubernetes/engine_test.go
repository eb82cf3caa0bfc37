//go:build containers && linux

package kubernetes_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// An engine stands in for Docker in one test. It runs an image's command with the image's files, user
// and environment, in network and host name namespaces of its own.
type engine struct {
	*cluster
	images map[string]image
	dir    string
	hosts  []string // the lines of every container's /etc/hosts, which stands in for Docker's DNS
}

// A network is the set of interfaces that a container gets, besides loopback.
type network int

const (
	noNetwork network = iota

	// bridgeNetwork connects all containers and the test, in bridgeSubnet and bridgeSubnet6.
	bridgeNetwork

	// overlayNetwork is like bridgeNetwork, but has the default route on a second interface that
	// connects no containers, as in Swarm.
	overlayNetwork
)

const bridgeSubnet, bridgeSubnet6 = "10.244.0.0/24", "fdaa::/16"

// A spec holds the arguments of "docker run".
type spec struct {
	image    string // the default is clusterluck
	hostname string // the default is random
	alias    string // a name in DNS, which several containers may share
	network  network
	readOnly bool
	env      []string
	mounts   map[string]string // the paths on this machine, by those in the container
	args     []string          // replace the image's command
}

// A box is a container.
type box struct {
	spec
	*proc.Process // nil until it starts

	engine  *engine
	config  image
	root    string
	n       int32 // the last part of its addresses
	ip, ip6 string
	sandbox *exec.Cmd // holds the namespaces
}

// lastBox is the last byte of the newest container's addresses. Addresses are not reused.
var lastBox atomic.Int32

func (c cluster) newEngine(t *testing.T, images map[string]image) *engine {
	c.T = t
	dir, err := os.MkdirTemp(c.dir, "engine")
	c.must(err)
	e := &engine{cluster: &c, images: images, dir: dir, hosts: []string{"127.0.0.1 localhost\n"}}
	e.file("hosts", e.hosts[0], 0o644)
	return e
}

// file writes a file that root owns, and returns its path.
func (e *engine) file(name, text string, mode os.FileMode) string {
	path := filepath.Join(e.dir, name)
	e.must(os.WriteFile(path, []byte(text), mode))
	return path
}

// volume creates a volume, which has the owner and mode of the image's /data, and returns its path.
func (e *engine) volume(name string) string {
	path := filepath.Join(e.dir, name)
	e.run("cp", "-a", e.images["clusterluck"].root+"/data", path)
	return path
}

// start creates a container, and starts its command.
func (e *engine) start(s spec) *box { return e.create(s).start() }

// create creates a container's files and network.
func (e *engine) create(s spec) *box {
	if s.image == "" {
		s.image = "clusterluck"
	}
	if s.hostname == "" {
		s.hostname = strings.ToLower(rand.Text()[:12])
	}
	n := lastBox.Add(1) + 1
	b := &box{
		spec: s, engine: e, config: e.images[s.image], root: filepath.Join(e.dir, fmt.Sprint(n)),
		n: n, ip: fmt.Sprint("10.244.0.", n), ip6: fmt.Sprint("fdaa::", n),
	}
	b.mount()

	b.sandbox = exec.Command("sleep", "infinity")
	b.sandbox.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS}
	proc.New(e.T, b.sandbox)
	b.configure("hostname " + s.hostname + "; ip link set lo up")
	if s.network == overlayNetwork {
		b.configure(fmt.Sprintf(`ip link add eth1 type veth peer name gateway; ip link set gateway up; ip link set eth1 up
			ip addr add 172.18.0.%d/16 dev eth1; ip route add default via 172.18.0.1`, n))
	}
	if s.network != noNetwork {
		e.run("sh", "-ec", fmt.Sprintf("ip link add box%[1]d type veth peer name eth0 netns %[2]d; ip link set box%[1]d master pods up", n, b.sandbox.Process.Pid))
		b.configure(fmt.Sprintf("ip addr add %s/24 dev eth0; ip addr add %s/64 dev eth0 nodad; ip link set eth0 up", b.ip, b.ip6))
	}
	if s.network == bridgeNetwork {
		b.configure("ip route add default via " + gateway)
	}

	if s.alias != "" {
		e.hosts = append(e.hosts, b.ip+" "+s.alias+"\n")
		e.file("hosts", strings.Join(e.hosts, ""), 0o644)
	}
	return b
}

// mount creates the container's root, with the mounts that an engine adds. They end with the test binary.
func (b *box) mount() {
	e := b.engine
	e.run("cp", "-al", b.config.root, b.root)
	mounts := map[string]string{"/proc": "/proc", "/dev/null": "/dev/null", "/etc/hosts": filepath.Join(e.dir, "hosts")}
	maps.Copy(mounts, b.mounts)
	for target, source := range mounts {
		e.run("sh", "-ec", `if [ -d "$0" ]; then mkdir -p "$1"; else mkdir -p "${1%/*}"; touch "$1"; fi`, source, b.root+target)
	}
	if b.readOnly {
		e.run("mount", "-o", "bind,ro", b.root, b.root)
	}
	for target, source := range mounts {
		e.must(syscall.Mount(source, b.root+target, "", syscall.MS_BIND, ""))
	}
}

// configure runs a script of this machine's programs in the container's namespaces, and returns its output.
func (b *box) configure(script string) string {
	return b.engine.run("nsenter", "-t", strconv.Itoa(b.sandbox.Process.Pid), "-n", "-u", "sh", "-ec", script)
}

func (b *box) start() *box {
	args := b.args
	if args == nil {
		args = b.config.Cmd
	}
	b.Process = proc.New(b.engine.T, b.command(slices.Concat(b.config.Entrypoint, args)...))
	return b
}

// command returns a command that runs in the container, as "docker exec" would run it.
func (b *box) command(args ...string) *exec.Cmd {
	user, group, _ := strings.Cut(b.config.User, ":")
	enter := []string{"-t", strconv.Itoa(b.sandbox.Process.Pid), "-n", "-u", "--root=" + b.root, "--wd=" + b.root, "-S", user, "-G", group}
	cmd := exec.Command("nsenter", append(enter, args...)...)
	cmd.Env = slices.Concat(b.config.Env, []string{"HOME=/"}, b.env)
	return cmd
}

// exec runs clusterluck from the container's PATH, and returns its output. It must succeed.
func (b *box) exec(args string) string {
	b.engine.Helper()
	return b.engine.output(b.command(strings.Fields("clusterluck " + args)...))
}

// logs waits until the container's output matches a pattern.
func (b *box) logs(pattern string) {
	b.engine.Helper()
	b.Match(b.engine.T, pattern)
}

// exits waits for the container to exit with a code, and with the given phrases in its output.
func (b *box) exits(code int, phrases ...string) {
	b.engine.Helper()
	b.engine.await("an exit", func() bool {
		select {
		case <-b.Done():
			return true
		default:
			return false
		}
	})

	got := 0
	if err, failed := b.Wait().(*exec.ExitError); failed {
		got = err.ExitCode()
	}
	if got != code {
		b.engine.Errorf("%s exited with code %d, want %d", b.hostname, got, code)
	}
	for _, phrase := range phrases {
		b.count(phrase, 1)
	}
}

// count checks how often a phrase occurs in the container's output.
func (b *box) count(phrase string, want int) {
	b.engine.Helper()
	if got := strings.Count(b.Text(), phrase); got != want {
		b.engine.Errorf("%s has logged %q %d times, want %d", b.hostname, phrase, got, want)
	}
}

// stop stops containers together, as "docker stop" does, and takes them out of DNS. They must exit with code 0.
func (e *engine) stop(boxes ...*box) {
	e.Helper()
	for _, b := range boxes {
		b.Signal(e.T, syscall.SIGTERM)
	}
	for _, b := range boxes {
		b.exits(0)
		b.configure("ip link del eth0 2>/dev/null || true")
		e.hosts = slices.DeleteFunc(e.hosts, func(line string) bool { return strings.HasPrefix(line, b.ip+" ") })
	}
	e.file("hosts", strings.Join(e.hosts, ""), 0o644)
}
