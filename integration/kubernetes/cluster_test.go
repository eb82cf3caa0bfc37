//go:build (kubernetes || containers) && linux

package kubernetes_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

const (
	gateway   = "10.244.0.1" // the test's address on the pods' network
	apiServer = "https://127.0.0.1:6443"
	patience  = 4 * time.Minute // limits each wait; the longest takes about a minute
)

// TestMain runs the test binary again in new namespaces. It is process 1 there, so the kernel ends
// all processes and removes all mounts when it exits.
func TestMain(m *testing.M) {
	if os.Getenv("KUBERNETES_TEST_DIR") != "" && os.Getpid() == 1 {
		testenv.Main(m)
	}
	// The image build has no network, so its modules must be in the cache.
	if out, err := exec.Command("go", "list", "-deps", "../../cmd/clusterluck", "../../examples/carts").CombinedOutput(); err != nil {
		log.Fatalf("go list: %v\n%s", err, out)
	}
	dir, err := os.MkdirTemp("", "kubernetes")
	if err != nil {
		log.Fatal(err)
	}
	runtime.LockOSThread() // Pdeathsig is tied to the thread
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "KUBERNETES_TEST_DIR="+dir), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	err = cmd.Run()
	os.RemoveAll(dir)
	if cmd.Process == nil {
		log.Fatalf("%v: this test needs root, to create namespaces", err)
	} else if err != nil {
		os.Exit(1)
	}
}

// A cluster is a control plane, and the pods' network.
type cluster struct {
	*testing.T
	dir, token string
	api        *http.Client
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, dir: os.Getenv("KUBERNETES_TEST_DIR"), token: rand.Text()}
	c.must(os.Chmod(c.dir, 0o711)) // PostgreSQL does not run as root
	c.must(syscall.Mount("proc", "/proc", "proc", 0, ""))
	c.run("sh", "-ec", "ip link set lo up; ip link add pods address 02:00:00:00:00:01 type bridge; ip addr add "+gateway+"/24 dev pods; ip link set pods up")
	t.Cleanup(func() { c.run("ip", "link", "del", "pods") })
	return c
}

func (c *cluster) startControlPlane() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	c.must(err)
	der, err := x509.MarshalECPrivateKey(key)
	c.must(err)
	c.write("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	c.write("tokens.csv", c.token+",admin,1,system:masters\n")
	c.write("kubeconfig", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}], "users": [{"name": "admin", "user": {"token": %q}}],
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": "certs/apiserver.crt"}}]}`, c.token, apiServer))

	c.daemon("etcd", "--data-dir=etcd", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
	c.await("etcd", func() bool { return probe("http://127.0.0.1:2379/health", time.Second) })
	c.daemon("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--cert-dir=certs",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--watch-cache=false", // it needs a later etcd than 3.4
		"--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount",
		"--service-account-issuer=https://localhost", "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")
	c.await("the API server", func() bool { return c.kubectl("get", "--raw=/readyz").Run() == nil })
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.read("certs/apiserver.crt")))
	c.api = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	// The EndpointSlice controller skips the pods of unknown nodes.
	c.must(c.call("POST", "/api/v1/nodes", json.RawMessage(`{"metadata": {"name": "machine"}}`), new(any)))

	c.daemon("kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,deployment,replicaset,endpoint,endpointslice,disruption,garbagecollector")
	// The TTL and the cache are kubeadm's defaults.
	c.write("Corefile", ".:53 {\n errors\n ready 127.0.0.1:8181\n kubernetes cluster.local {\n  kubeconfig kubeconfig test\n  ttl 30\n }\n cache 30\n}\n")
	c.daemon("coredns", "-conf", "Corefile")
	c.await("CoreDNS", func() bool { return probe("http://127.0.0.1:8181/ready", time.Second) })
}

// startPostgres starts a database that the pods can reach, and returns its URL.
func (c *cluster) startPostgres() string {
	bin, err := dbserver.FindPostgres()
	c.must(err)
	c.must(os.Mkdir(c.path("postgres"), 0o700))
	box, err := dbserver.NewSandbox(c.path("postgres"))
	c.must(err)
	c.must(box.InitPostgres(bin, "data", rand.Text(), "--auth=trust", "--no-sync"))
	c.must(box.WriteFile("data/pg_hba.conf", "host all all 10.244.0.0/24 trust\n"))
	server := proc.New(c.T, box.Postgres(bin, "data", "5432", "-h", gateway))
	c.must(server.Await(func(context.Context) error { return box.Run(filepath.Join(bin, "pg_isready"), "-h", gateway) }))
	return "postgres://admin@" + gateway + "/postgres"
}

// An image is a root file system, and the configuration that the Dockerfile gave it.
type image struct {
	root            string
	User            string
	Entrypoint, Cmd []string
	Env             []string
}

// buildImages builds both targets of the Dockerfile. Nothing is pulled: the base image is a stand-in
// that has this machine's root certificates, and mounts its /usr, Go and caches.
func (c *cluster) buildImages() map[string]image {
	buildah := func(args ...string) string {
		cmd := exec.Command("buildah", append([]string{"--root", c.path("images"), "--runroot", c.path("run"), "--storage-driver=vfs"}, args...)...)
		cmd.Env = append(cmd.Environ(), "TMPDIR="+c.dir) // for the cache mounts
		return c.output(cmd)
	}
	base := buildah("from", "scratch")
	c.run("sh", "-ec", `cd "$0"; mkdir -m 1777 tmp; for d in bin lib lib64; do ln -s usr/$d; done
		cp --parents /etc/ssl/certs/ca-certificates.crt .`, buildah("mount", base))
	buildah("config", "--env=PATH=/goroot/bin:/usr/bin", "--env=HOME=/tmp", "--env=GOMODCACHE=/mod", "--env=GOCACHE=/cache",
		"--env=GOPROXY=off", "--env=GOFLAGS=-buildvcs=false", base)
	buildah("commit", "-q", "--rm", base, "docker.io/library/golang:1.27")

	paths := strings.Split(c.run("go", "env", "GOROOT", "GOMODCACHE", "GOCACHE"), "\n")
	images := make(map[string]image)
	for name, target := range map[string]string{"clusterluck": "", "carts": "service"} {
		buildah("bud", "--pull-never", "--isolation=chroot", "-v=/usr:/usr:ro", "-v="+paths[0]+":/goroot:ro", "-v="+paths[1]+":/mod:ro",
			"-v="+paths[2]+":/cache", "--target="+target, "-t", name, "-f", "../../deploy/Dockerfile", "../..")
		var info struct{ OCIv1 struct{ Config image } }
		c.must(json.Unmarshal([]byte(buildah("inspect", "--type=image", name)), &info))
		info.OCIv1.Config.root = buildah("mount", buildah("from", "--pull-never", name))
		images[name] = info.OCIv1.Config
	}
	return images
}

// daemon starts a program in c.dir. If the test fails, it shows the end of the program's log.
func (c *cluster) daemon(name string, args ...string) {
	cmd := exec.Command(name, args...)
	cmd.Dir = c.dir
	proc.New(c.T, cmd)
}

func (c *cluster) kubectl(args ...string) *exec.Cmd {
	return exec.Command("kubectl", append([]string{"--kubeconfig", c.path("kubeconfig"), "--cache-dir", c.path("cache")}, args...)...)
}

// request sends a request to the API server, and returns the body of a successful response.
func (c *cluster) request(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	req, err := http.NewRequestWithContext(ctx, method, apiServer+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.api.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= 300 {
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s %s: %s", method, path, text)
	}
	return resp.Body, nil
}

// call is like request, and decodes the response into result.
func (c *cluster) call(method, path string, body, result any) error {
	r, err := c.request(c.Context(), method, path, body)
	if err != nil {
		return err
	}
	defer r.Close()
	return json.NewDecoder(r).Decode(result)
}

// probe reports whether a GET succeeds.
func probe(url string, timeout time.Duration) bool {
	resp, err := (&http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}).Get(url)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

func (c *cluster) run(name string, args ...string) string {
	c.Helper()
	return c.output(exec.Command(name, args...))
}

func (c *cluster) output(cmd *exec.Cmd) string {
	c.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (c *cluster) await(what string, done func() bool) {
	c.Helper()
	deadline := time.Now().Add(patience)
	for tick := time.Tick(500 * time.Millisecond); !done(); <-tick {
		if time.Now().After(deadline) {
			c.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) write(name, text string) { c.must(os.WriteFile(c.path(name), []byte(text), 0o600)) }

func (c *cluster) read(name string) string {
	data, err := os.ReadFile(c.path(name))
	c.must(err)
	return string(data)
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
