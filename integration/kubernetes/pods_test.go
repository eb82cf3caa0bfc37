//go:build kubernetes && linux

package kubernetes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A podObject holds the fields of a Pod that the stand-in for the kubelet implements.
type podObject struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Spec     struct {
		TerminationGracePeriodSeconds int
		Containers                    []container
		Volumes                       []struct {
			Name                  string
			Secret                struct{ SecretName string }
			PersistentVolumeClaim struct{ ClaimName string }
		}
	}
}

type container struct {
	Image string
	Args  []string
	Env   []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                  []struct{ Name, MountPath string }
	ReadinessProbe, LivenessProbe probeSpec
}

type probeSpec struct {
	HTTPGet                                         struct{ Path, Port string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

// A kubelet stands in for the kubelet and the scheduler in one namespace. It runs the first container
// of each pod in the image's read-only root, as the image's user, and restarts it if it exits.
type kubelet struct {
	*cluster
	namespace string
	images    map[string]image

	mu   sync.Mutex
	pods map[string]*pod // by UID, until they are gone
}

// lastAddr is the last byte of the newest pod's address. Addresses are not reused.
var lastAddr atomic.Int32

// A pod is a network namespace, and the process in it.
type pod struct {
	podObject
	container
	ip, link  string
	sandbox   *exec.Cmd // holds the network namespace
	env       []string
	mounts    string // shell commands
	ready     atomic.Bool
	crashed   atomic.Bool // the test has killed the process
	process   atomic.Pointer[os.Process]
	deleted   context.Context
	terminate context.CancelFunc
}

// start follows the namespace's pods until the test ends.
func (k *kubelet) start() {
	k.pods = make(map[string]*pod)
	events, err := k.request(k.Context(), "GET", k.url("pods?watch=1&resourceVersion=0&timeoutSeconds=3600"), nil)
	k.must(err)
	var running sync.WaitGroup
	k.Cleanup(func() {
		running.Wait()
		if logs, _ := filepath.Glob(k.path(k.namespace + "/*.log")); k.Failed() {
			for _, path := range logs {
				text, _ := os.ReadFile(path)
				k.Logf("%s:\n%s", filepath.Base(path), text)
			}
		}
	})
	running.Go(func() {
		defer events.Close()
		for d, seen := json.NewDecoder(events), make(map[string]*pod); ; {
			var event struct {
				Type   string
				Object struct {
					podObject
					Message string
				}
			}
			if err := d.Decode(&event); err != nil || event.Type == "ERROR" {
				if k.Context().Err() == nil {
					k.Errorf("the watch has ended: %v %s", err, event.Object.Message)
				}
				return
			}
			p := seen[event.Object.Metadata.UID]
			if p == nil {
				p = &pod{podObject: event.Object.podObject, container: event.Object.Spec.Containers[0]}
				p.deleted, p.terminate = context.WithCancel(context.Background())
				seen[p.Metadata.UID] = p
				running.Go(func() {
					if err := k.runPod(p); err != nil && k.Context().Err() == nil {
						k.Errorf("pod %s: %v", p.Metadata.Name, err)
					}
				})
			}
			if event.Object.Metadata.DeletionTimestamp != "" {
				p.terminate()
			}
		}
	})
}

func (k *kubelet) url(resource string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + resource
}

// list returns the pods that have not ended, ordered by name.
func (k *kubelet) list() (pods []*pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		pods = append(pods, p)
	}
	slices.SortFunc(pods, func(a, b *pod) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
	return pods
}

// runPod runs a pod until it is deleted.
func (k *kubelet) runPod(p *pod) error {
	type object = map[string]any
	url, n := k.url("pods/"+p.Metadata.Name), lastAddr.Add(1)+1
	p.ip, p.link = fmt.Sprint("10.244.0.", n), fmt.Sprint("pod", n)
	if err := k.call("POST", url+"/binding", object{"metadata": object{"name": p.Metadata.Name}, "target": object{"name": "machine"}}, new(any)); err != nil {
		return err
	}
	if err := k.prepare(p); err != nil {
		return err
	}
	k.mu.Lock()
	k.pods[p.Metadata.UID] = p
	k.mu.Unlock()
	report := func(ready bool) error {
		p.ready.Store(ready)
		condition := object{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ready], "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
		return k.call("PATCH", url+"/status", object{"status": object{"phase": "Running", "podIP": p.ip, "conditions": []any{condition}}}, new(any))
	}
	var err error
	for err == nil && p.deleted.Err() == nil {
		err = k.runContainer(p, report)
	}
	_ = p.sandbox.Process.Kill()
	_ = p.sandbox.Wait()
	k.mu.Lock()
	delete(k.pods, p.Metadata.UID)
	k.mu.Unlock()
	return errors.Join(err, k.call("DELETE", url, object{"gracePeriodSeconds": 0}, new(any)))
}

// prepare creates the pod's network, volumes and environment.
func (k *kubelet) prepare(p *pod) error {
	p.sandbox = exec.CommandContext(k.Context(), "sleep", "infinity")
	p.sandbox.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := p.sandbox.Start(); err != nil {
		return err
	}
	var errs []error
	secret := func(name string) map[string][]byte {
		var s struct{ Data map[string][]byte }
		errs = append(errs, k.call("GET", k.url("secrets/"+name), nil, &s))
		return s.Data
	}
	dir, root := k.path(k.namespace), k.images[p.Image].root
	script := fmt.Sprintf(`ip link add %[1]s type veth peer name eth0 netns %[2]d; ip link set %[1]s master pods up
		nsenter -t %[2]d -n sh -ec 'ip link set lo up; ip addr add %[3]s/24 dev eth0; ip link set eth0 up'
		mkdir -p %[4]s/etc; touch %[4]s/etc/resolv.conf`, p.link, p.sandbox.Process.Pid, p.ip, root)
	p.mounts = fmt.Sprintf("mount -o bind,ro %[1]s %[1]s; mount --bind %[2]s/resolv.conf %[1]s/etc/resolv.conf", root, dir)
	for _, v := range p.Spec.Volumes {
		source := filepath.Join(dir, v.PersistentVolumeClaim.ClaimName)
		if name := v.Secret.SecretName; name != "" {
			source = filepath.Join(dir, p.Metadata.UID)
			errs = append(errs, os.Mkdir(source, 0o750))
			for key, data := range secret(name) {
				errs = append(errs, os.WriteFile(filepath.Join(source, key), data, 0o440))
			}
		}
		for _, m := range p.VolumeMounts {
			if m.Name == v.Name { // with the group and the permissions that fsGroup gives
				script += fmt.Sprintf("\nmkdir -p %[1]s %[2]s; chgrp -R 65532 %[1]s; chmod g+w %[1]s", source, root+m.MountPath)
				p.mounts += fmt.Sprintf("; mount --bind %s %s", source, root+m.MountPath)
			}
		}
	}
	var variables []string
	for _, e := range p.Env {
		value := strings.NewReplacer(variables...).Replace(e.Value) +
			map[string]string{"metadata.name": p.Metadata.Name, "status.podIP": p.ip}[e.ValueFrom.FieldRef.FieldPath]
		if ref := e.ValueFrom.SecretKeyRef; ref.Name != "" {
			value = string(secret(ref.Name)[ref.Key])
		}
		variables, p.env = append(variables, "$("+e.Name+")", value), append(p.env, e.Name+"="+value)
	}
	for i, arg := range p.Args {
		p.Args[i] = strings.NewReplacer(variables...).Replace(arg)
	}
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return errors.Join(errs...)
}

// command returns a command that runs in the pod's container, as "kubectl exec" would run it.
func (k *kubelet) command(p *pod, args ...string) *exec.Cmd {
	image := k.images[p.Image]
	script := fmt.Sprintf(`%s; exec chroot --userspec=%s %s "$@"`, p.mounts, image.User, image.root)
	cmd := exec.CommandContext(k.Context(), "nsenter", append([]string{"-t", fmt.Sprint(p.sandbox.Process.Pid), "-n", "sh", "-ec", script, "sh"}, args...)...)
	cmd.Env, cmd.SysProcAttr = append(slices.Clip(p.env), "HOME=/", "PATH="+os.Getenv("PATH")), &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	return cmd
}

// runContainer runs the pod's process once. Unless the test has crashed it, the process must
// pass its liveness probe, and exit with status 0 within the grace period of a deletion.
func (k *kubelet) runContainer(p *pod, report func(ready bool) error) error {
	log, err := os.OpenFile(k.path(k.namespace+"/"+p.Metadata.Name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	args := p.Args
	if args == nil {
		args = k.images[p.Image].Cmd
	}
	cmd := k.command(p, slices.Concat(k.images[p.Image].Entrypoint, args)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	p.process.Store(cmd.Process)
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	defer cmd.Process.Kill()

	err = report(false) // as with a kubelet, the address is published only after the start
	readiness := time.Tick(time.Duration(p.ReadinessProbe.PeriodSeconds) * time.Second)
	liveness := time.Tick(time.Duration(p.LivenessProbe.PeriodSeconds) * time.Second)
	var killed <-chan time.Time
	for deleted, unready, dead := p.deleted.Done(), 0, 0; err == nil; {
		select {
		case <-readiness:
			if ready := p.passes(p.ReadinessProbe, &unready); ready != p.ready.Load() && (unready == 0 || !ready) {
				err = report(ready)
			}
		case <-liveness:
			if !p.passes(p.LivenessProbe, &dead) {
				err = errors.New("the liveness probe failed")
			}
		case <-deleted:
			_ = cmd.Process.Signal(syscall.SIGTERM)
			deleted, liveness, killed = nil, nil, time.After(time.Duration(p.Spec.TerminationGracePeriodSeconds)*time.Second)
		case <-killed:
			err = errors.New("the grace period has passed")
		case exit := <-exited:
			if p.crashed.Swap(false) || exit == nil && deleted == nil {
				return nil
			}
			err = fmt.Errorf("the process has exited: %v", cmd.ProcessState)
		}
	}
	return err
}

// passes runs a probe, counts its consecutive failures, and reports whether they are below its threshold.
func (p *pod) passes(spec probeSpec, failures *int) bool {
	*failures++
	for _, port := range p.Ports {
		url := fmt.Sprintf("http://%s:%d%s", p.ip, port.ContainerPort, spec.HTTPGet.Path)
		if port.Name == spec.HTTPGet.Port && probe(url, time.Duration(spec.TimeoutSeconds)*time.Second) {
			*failures = 0
		}
	}
	return *failures < spec.FailureThreshold
}

// crash kills the pod's process.
func (p *pod) crash() error {
	p.ready.Store(false)
	p.crashed.Store(true)
	return p.process.Load().Kill()
}
