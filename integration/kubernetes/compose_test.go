//go:build containers && linux

package kubernetes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// A project holds the fields of a Compose file that the stand-in for the engine implements or checks.
type project struct {
	Services map[string]service
	Secrets  map[string]struct{ File string }
}

type service struct {
	Image, Hostname string
	ReadOnly        bool `json:"read_only"`
	Environment     map[string]string
	Secrets         []struct{ Source, Target string }
	Volumes         []struct{ Source, Target string }
	Healthcheck     struct{ Test []string }
	Ports           []struct {
		HostIP string `json:"host_ip"`
		Target int
	}
}

// parse has Compose validate and merge files, and creates the secrets that they name.
func (e *engine) parse(files ...string) (p project) {
	args := []string{"--project-name=test"}
	for i, text := range files {
		args = append(args, "-f", e.file(fmt.Sprint(i, ".yaml"), text, 0o600))
	}
	cmd := exec.Command("docker-compose", append(args, "config", "--format=json")...)
	cmd.Env = append(cmd.Environ(), "DATABASE_URL=postgres://db/shop")
	e.must(json.Unmarshal([]byte(e.output(cmd)), &p))

	e.must(os.MkdirAll(e.dir+"/secrets", 0o700))
	for _, secret := range p.Secrets {
		e.must(os.WriteFile(secret.File, []byte(e.newSecret()), 0o644))
	}
	return p
}

// spec returns the container of a service.
func (p project) spec(name string) spec {
	from := p.Services[name]
	s := spec{image: from.Image, hostname: from.Hostname, alias: name, network: bridgeNetwork, readOnly: from.ReadOnly, mounts: make(map[string]string)}
	for key, value := range from.Environment {
		s.env = append(s.env, key+"="+value)
	}
	for _, secret := range from.Secrets {
		s.mounts[secret.Target] = p.Secrets[secret.Source].File
	}
	return s
}

// up starts containers, and waits until they pass a health check.
func (e *engine) up(check []string, specs ...spec) (boxes []*box) {
	for _, s := range specs {
		boxes = append(boxes, e.create(s))
	}
	for _, b := range boxes {
		b.start()
	}
	for _, b := range boxes {
		e.must(b.Await(func(context.Context) error { return b.command(check[1:]...).Run() }))
	}
	return boxes
}

func composeFileKeepsTheRing(e *engine) {
	file, err := os.ReadFile("../../deploy/compose.yaml")
	e.must(err)
	p := e.parse(string(file))
	if ports := p.Services["a"].Ports; len(ports) != 1 || ports[0].HostIP != "127.0.0.1" || ports[0].Target != 7080 {
		e.Errorf("node a publishes %+v, want only the live page, on loopback", ports)
	}
	var specs []spec
	for _, name := range []string{"a", "b", "c"} {
		s := p.spec(name)
		for _, v := range p.Services[name].Volumes {
			s.mounts[v.Target] = e.volume(v.Source)
		}
		specs = append(specs, s)
	}

	nodes := e.up(p.Services["a"].Healthcheck.Test, specs...)
	nodes[0].exec("wait --nodes 3 --agree --timeout 3m")
	nodes[0].exec("update b 7")
	nodes[0].exec("wait --nodes 3 --agree --timeout 3m")
	token, err := os.ReadFile(p.Secrets["token"].File)
	e.must(err)
	page := "http://" + nodes[0].ip + ":7080/api/v1/state"
	if _, err := send("GET", page, ""); err == nil {
		e.Error("the live page needs no token")
	}
	_, err = send("GET", page, strings.TrimSpace(string(token)))
	e.must(err)
	e.stop(nodes...)

	// The new containers have other addresses.
	nodes = e.up(p.Services["a"].Healthcheck.Test, specs...)
	nodes[2].exec("wait --nodes 3 --agree --timeout 3m")
	if status := nodes[2].exec("status"); !regexp.MustCompile(`(?m)^b +alive +7 `).MatchString(status) {
		e.Errorf("the weight of b is lost:\n%s", status)
	}
}

// guideFiles returns the Compose files of the guide, with the image carts.
func (e *engine) guideFiles() (replicas, seeds, swarm string) {
	page, err := os.ReadFile("../../docs/how-to/deploy-with-docker.md")
	e.must(err)
	text := strings.NewReplacer("image: shop", "image: carts", "10.0.9.0/24", bridgeSubnet).Replace(string(page))
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(text, -1)
	if len(blocks) != 3 {
		e.Fatalf("the guide has %d Compose files, want 3", len(blocks))
	}
	return blocks[0][1], blocks[1][1], blocks[2][1]
}

// The entities run with the guide's settings for Swarm.
func rolloutKeepsStates(e *engine) {
	replicas, seeds, swarm := e.guideFiles()
	e.parse(replicas, swarm)
	p := e.parse(seeds, swarm)
	s := p.spec("node")
	s.network, s.alias = overlayNetwork, "tasks.node"

	quantities := make(map[int]int)
	e.rollOut(p, s, func(ip string, key int) error {
		reply, err := send("POST", fmt.Sprintf("http://%s:7080/carts/user%d/tea", ip, key), "")
		quantities[key]++
		if err == nil && reply != strconv.Itoa(quantities[key]) {
			err = fmt.Errorf("cart %d has the quantity %s, want %d", key, reply, quantities[key])
		}
		return err
	})
}

func rolloutOfWorkersFailsNoCall(e *engine) {
	_, seeds, _ := e.guideFiles()
	p := e.parse(seeds)
	s := p.spec("node")
	maps.Copy(s.mounts, e.build("examples/tutorials/visits"))

	e.rollOut(p, s, func(ip string, key int) error {
		_, err := send("POST", fmt.Sprintf("http://%s:7080/visits/%d", ip, key), "")
		return err
	})
}

// rollOut replaces three containers as the guide does. Meanwhile it calls each of 100 keys in turn, through
// a container that is not stopping. No call may fail.
func (e *engine) rollOut(p project, s spec, call func(ip string, key int) error) {
	check := p.Services["node"].Healthcheck.Test
	old := e.up(check, s, s, s)
	old[0].exec("wait --nodes 3 --settled --timeout 3m")
	e.await("readiness", func() bool { return probe("http://"+old[0].ip+":7080/cluster/readyz", time.Second) })

	var entry atomic.Pointer[box]
	entry.Store(old[0])
	var rounds atomic.Int64
	ctx, cancel := context.WithCancel(e.Context())
	stopped := make(chan struct{})
	defer func() {
		cancel()
		<-stopped
	}()
	go func() {
		defer close(stopped)
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			for key := range 100 {
				if err := call(entry.Load().ip, key); err != nil {
					e.Error(err)
					return
				}
			}
			rounds.Add(1)
		}
	}()
	callAll := func() {
		want := rounds.Load() + 2 // the current round may have passed some keys
		e.await("calls of all keys", func() bool { return rounds.Load() >= want || e.Failed() })
	}

	callAll()
	fresh := e.up(check, s, s, s)
	old[0].exec("wait --nodes 6 --settled --timeout 2m")
	e.await("readiness", func() bool { return probe("http://"+fresh[0].ip+":7080/cluster/readyz", time.Second) })
	entry.Store(fresh[0])
	e.stop(old...)
	callAll()

	fresh[0].exec("check")
	if got := fresh[0].addrs(""); len(got) != 3 {
		e.Errorf("the ring has the members %q, want only the new three", got)
	}
}

// send sends an HTTP request with an optional token, and returns the body of a successful response.
func send(method, url, token string) (string, error) {
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		return "", err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, body)
	}
	return strings.TrimSpace(string(body)), err
}
