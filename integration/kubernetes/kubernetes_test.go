//go:build kubernetes && linux

package kubernetes_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestKubernetes(t *testing.T) {
	c, start := newCluster(t), time.Now()
	images := c.buildImages()
	t.Logf("the images are built after %.0f s", time.Since(start).Seconds())
	database := c.startPostgres()
	c.startControlPlane()
	t.Logf("the control plane is ready after %.0f s", time.Since(start).Seconds())
	for name, scenario := range map[string]func(*namespace){
		"memory":      rolloutScalingAndEviction,
		"only-pod":    replaceTheOnlyPod,
		"store":       func(n *namespace) { crashPods(n, database) },
		"statefulset": scaleTheStatefulSet,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(c.newNamespace(t, name, images))
		})
	}
}

// In memory mode, planned changes lose no update and fail no call.
func rolloutScalingAndEviction(n *namespace) {
	n.createSecret("carts")
	n.step("first start", 3, "apply", "-k", "../../deploy/service")
	l := n.startLoad()
	n.step("scaling to 5", 5, "scale", "deploy/carts", "--replicas=5")
	first := n.kubelet.list()[0].Metadata.Name
	// The new setting makes the ring collect tombstones during the later steps.
	n.replaces(5, func() { n.step("rollout", 5, "set", "env", "deploy/carts", "CLUSTERLUCK_FORGET_AFTER=3s") })
	n.replaces(4, func() { n.step("scaling to 1", 1, "scale", "deploy/carts", "--replicas=1") })
	l.checkAll()
	n.step("scaling to 5", 5, "scale", "deploy/carts", "--replicas=5")
	n.replaces(1, func() {
		pods := n.kubelet.list()
		n.await("the disruption budget to allow an eviction", func() bool { return n.evict(pods[0]) == nil })
		n.settle("eviction", 5)
	})
	for _, p := range n.kubelet.list() {
		n.await(p.Metadata.Name+" to forget "+first, func() bool { return n.hasForgotten(p, first) })
	}
	l.finish("failed-calls")
}

// The second replacement starts while CoreDNS has cached the first pod's address.
func replaceTheOnlyPod(n *namespace) {
	n.createSecret("carts")
	n.apply(n.kubectl("kustomize", "../../deploy/service"), "replicas: 3", "replicas: 1")
	n.settle("first start", 1)
	l := n.startLoad()
	l.patient.Store(true)
	for range 2 {
		n.replaces(1, func() { n.step("replacement", 1, "delete", "--wait=false", "pod", n.kubelet.list()[0].Metadata.Name) })
	}
	l.finish("failed-calls")
}

// In store mode, crashes lose no update. The calls that a crashed pod was serving fail.
func crashPods(n *namespace, database string) {
	n.createSecret("carts", "--from-literal=database-url="+database)
	n.apply(n.kubectl("kustomize", "../../deploy/service"), "value: 5m", "value: 5s")
	n.settle("first start", 3)
	l := n.startLoad()
	l.tolerant.Store(true)
	l.checkAll()

	n.must(n.kubelet.list()[0].crash())
	n.settle("restart of a killed process", 3)
	l.checkAll()

	lost := n.kubelet.list()[1]
	n.run("ip", "link", "set", lost.link, "down")
	lost.terminate()
	n.must(lost.crash())
	n.settle("replacement of a lost machine", 3)
	n.count("pods-killed", 2)
	l.finish("calls-to-killed-pods")
}

// A pod that was evicted after scaling down returns with its volume, and rejoins by itself.
func scaleTheStatefulSet(n *namespace) {
	n.createSecret("clusterluck")
	manifest, err := os.ReadFile("../../deploy/kubernetes.yaml")
	n.must(err)
	n.apply(string(manifest), "--evict-after=5m", "--evict-after=15s")
	n.settle("first start", 3)
	n.step("scaling to 1", 1, "scale", "statefulset/clusterluck", "--replicas=1")
	n.step("scaling to 3", 3, "scale", "statefulset/clusterluck", "--replicas=3")
	n.replaces(3, func() { n.step("rollout", 3, "rollout", "restart", "statefulset/clusterluck") })
}

// A namespace holds the objects of one scenario.
type namespace struct {
	*cluster
	name    string
	kubelet *kubelet
	old     []*pod // pods that settle must outlast
	replace int    // how many of them
}

func (c cluster) newNamespace(t *testing.T, name string, images map[string]image) *namespace {
	c.T = t
	n := &namespace{cluster: &c, name: name, kubelet: &kubelet{cluster: &c, namespace: name, images: images}}
	n.kubectl("create", "namespace", name)
	n.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
	n.must(os.Mkdir(n.path(name), 0o700))
	n.must(os.WriteFile(n.path(name+"/resolv.conf"),
		[]byte("search "+name+".svc.cluster.local svc.cluster.local cluster.local\nnameserver "+gateway+"\noptions ndots:5\n"), 0o644))
	n.kubelet.start()
	return n
}

func (n *namespace) kubectl(args ...string) string {
	n.Helper()
	return n.output(n.cluster.kubectl(append([]string{"-n", n.name}, args...)...))
}

func (n *namespace) createSecret(name string, more ...string) {
	cookie := n.run(n.kubelet.images["clusterluck"].root+"/clusterluck", "cookie", "new")
	n.kubectl(append([]string{"create", "secret", "generic", name, "--from-literal=cookie=" + cookie, "--from-literal=token=" + rand.Text()}, more...)...)
}

// apply applies a manifest with one change.
func (n *namespace) apply(manifest, from, to string) {
	if strings.Count(manifest, from) != 1 {
		n.Fatalf("want %q once in the manifest:\n%s", from, manifest)
	}
	n.write(n.name+"/manifest.yaml", strings.Replace(manifest, from, to, 1))
	n.kubectl("apply", "-f", n.path(n.name+"/manifest.yaml"))
}

func (n *namespace) evict(p *pod) error {
	eviction := map[string]any{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": map[string]any{"name": p.Metadata.Name}}
	return n.call("POST", n.kubelet.url("pods/"+p.Metadata.Name+"/eviction"), eviction, new(any))
}

// hasForgotten reports whether a pod has neither a ring entry nor a liveness record of a node. A pod
// that saw the node leave still has the events, so the command why does not fail there.
func (n *namespace) hasForgotten(p *pod, id string) bool {
	out, err := n.kubelet.command(p, "/clusterluck", "why", "-o", "json", id).CombinedOutput()
	if err != nil {
		return strings.Contains(string(out), "has no record of node")
	}
	var why struct {
		Epoch      uint64
		Operations []any
	}
	n.must(json.Unmarshal(out, &why))
	return why.Epoch == 0 && len(why.Operations) == 0
}

// step runs kubectl, and waits for the result.
func (n *namespace) step(name string, pods int, args ...string) {
	n.Helper()
	n.kubectl(args...)
	n.settle(name, pods)
}

// replaces runs a change that ends count of the current pods.
func (n *namespace) replaces(count int, change func()) {
	n.old, n.replace = n.kubelet.list(), count
	change()
	n.old, n.replace = nil, 0
	n.count("pods-stopped", count)
}

// settle waits until exactly count pods run, all of them ready, and the ring holds them and no other member.
func (n *namespace) settle(name string, count int) {
	n.Helper()
	start := time.Now()
	n.await(name, func() bool {
		pods, ended := n.kubelet.list(), 0
		for _, p := range n.old {
			if !slices.Contains(pods, p) {
				ended++
			}
		}
		var want, got []string
		for _, p := range pods {
			if want = append(want, p.Metadata.Name+" alive"); !p.ready.Load() || p.deleted.Err() != nil {
				return false
			}
		}
		if len(pods) != count || ended != n.replace {
			return false
		}
		var members []struct{ ID, Status string }
		out, err := n.kubelet.command(pods[0], "/clusterluck", "members", "-o", "json").Output()
		if err != nil || json.Unmarshal(out, &members) != nil {
			n.Logf("clusterluck members: %v: %s", err, out)
		}
		for _, m := range members {
			got = append(got, fmt.Sprint(m.ID, " ", m.Status))
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
	n.Logf("%s: %.0f s", name, time.Since(start).Seconds())
}

// count reports a number to the generator of RELIABILITY.md, which adds up equal names.
func (n *namespace) count(name string, value int) { n.Attr(name, strconv.Itoa(value)) }
