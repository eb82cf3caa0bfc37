//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A deployment runs serve as local processes, with the settings of deploy/service for pods whose names change.
type deployment struct {
	t      *testing.T
	args   []string
	cookie string
	pods   map[string]*process
}

func newDeployment(t *testing.T) *deployment {
	manifest := deployed(t, "service/deployment.yaml")
	args := []string{"--host", "127.0.0.1", "--port", "0", "--http", "off", "--log-format", "text"}
	for _, flag := range []string{"leave-on-exit", "evict-after", "evict-quorum", "readmit", "forget-after"} {
		variable := "CLUSTERLUCK_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
		m := regexp.MustCompile(`name: ` + variable + `, value: "?(\w+)`).FindStringSubmatch(manifest)
		if m == nil {
			t.Fatalf("deploy/service/deployment.yaml does not set %s", variable)
		}
		args = append(args, "--"+flag+"="+m[1])
	}
	return &deployment{t: t, args: args, cookie: cookieFile(t), pods: make(map[string]*process)}
}

// start runs a pod. The addresses of the running pods stand in for the service's DNS name.
func (d *deployment) start(name string, extra ...string) {
	d.t.Helper()
	var seeds []string
	for _, p := range d.pods {
		seeds = append(seeds, p.addr)
	}
	own := []string{"--id=" + name, "--meet=" + strings.Join(seeds, ","), "--cookie-file=" + d.cookie}
	d.pods[name] = startServe(d.t, slices.Concat(d.args, own, extra)...)
}

func (d *deployment) signal(name string, s syscall.Signal) {
	d.t.Helper()
	if err := d.pods[name].cmd.Process.Signal(s); err != nil {
		d.t.Fatal(err)
	}
}

// terminate deletes pods, all at once.
func (d *deployment) terminate(names ...string) {
	d.t.Helper()
	for _, name := range names {
		d.signal(name, syscall.SIGTERM)
	}
	for _, name := range names {
		if p := d.pods[name]; p.wait() != 0 {
			d.t.Errorf("%s failed: %s", name, p.text())
		}
		delete(d.pods, name)
	}
}

// await waits until each of the named pods has exactly those pods in its ring.
func (d *deployment) await(names ...string) {
	d.t.Helper()
	deadline := time.After(time.Minute)
	for _, name := range names {
		for {
			stdout, stderr, _ := command(d.t, "", append(d.pods[name].at(d.cookie), "nodes")...)
			got := regexp.MustCompile(`pod-\w+`).FindAllString(stdout, -1)
			if slices.Sort(got); slices.Equal(slices.Compact(got), names) {
				break
			}
			select {
			case <-deadline:
				d.t.Fatalf("%s has the ring %s%s, want %v; log:\n%s", name, stdout, stderr, names, d.pods[name].text())
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
}

func TestDeploymentRecipeLeavesNoPodsBehind(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	d := newDeployment(t)
	ring := []string{"pod-0", "pod-1", "pod-2"}
	for _, name := range ring {
		d.start(name)
	}
	d.await(ring...)
	for i := 3; i < 6; i++ { // a rollout
		ring = append(ring, fmt.Sprint("pod-", i))
		d.start(ring[3])
		d.await(ring...)
		d.terminate(ring[0])
		ring = ring[1:]
		d.await(ring...)
	}
	d.terminate("pod-3", "pod-4")
	d.await("pod-5")
	d.start("pod-4") // a restarted container keeps its name
	d.await("pod-4", "pod-5")
	d.terminate("pod-4", "pod-5")
}

func TestDeploymentRecipeEvictsAndReadmits(t *testing.T) {
	if !testenv.Long() {
		t.Skip("eviction waits for ten seconds of real time; run with -long=moderate")
	}
	d := newDeployment(t)
	ring := []string{"pod-0", "pod-1", "pod-2", "pod-3", "pod-4"}
	for _, name := range ring {
		d.start(name, "--evict-after=1s")
	}
	d.await(ring...)
	d.signal("pod-3", syscall.SIGSTOP)
	d.pods["pod-4"].kill()
	d.await(ring[:3]...)
	d.signal("pod-3", syscall.SIGCONT)
	d.await(ring[:4]...)
}

func TestEvictionFlagsComeFromEnvironmentAndFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(path, []byte(`{"serve": {"evict-after": "7m", "readmit": true}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CLUSTERLUCK_LEAVE_ON_EXIT", "true")
	out, err := exec.Command(os.Args[0], "config", "show", "serve", "--config", path).CombinedOutput()
	for _, want := range []string{`evict-after +7m0s`, `readmit +true`, `leave-on-exit +true`} {
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("config show: %v: no %q in:\n%s", err, want, out)
		}
	}
}
