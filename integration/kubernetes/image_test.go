//go:build containers && linux

package kubernetes_test

import (
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestContainers(t *testing.T) {
	c := newCluster(t)
	images := c.buildImages()
	for name, scenario := range map[string]func(*engine){
		"files":      imagesHaveTheUsualFiles,
		"demo":       demoRuns,
		"exec":       commandsFindTheCookie,
		"variables":  settingsOverrideTheImage,
		"explicit":   commandLinesKeepTheirMeaning,
		"permission": errorsNameTheUserAndTheOwner,
		"other-id":   errorSaysHowToKeepTheID,
		"loopback":   loopbackNodeWarnsOnce,
		"subnet":     subnetSelectsTheAddress,
		"wrong-net":  warningsNameTheSubnet,
		"replicas":   subnetConnectsReplicas,
		"compose":    composeFileKeepsTheRing,
		"entities":   rolloutKeepsStates,
		"pools":      rolloutOfWorkersFailsNoCall,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(c.newEngine(t, images))
		})
	}
}

// newSecret returns the output of "cookie new", which also serves as a token.
func (e *engine) newSecret() string {
	b := e.start(spec{args: []string{"cookie", "new"}})
	b.exits(0)
	return b.Text()
}

// newCookie returns the mount of a new cookie.
func (e *engine) newCookie() map[string]string {
	return map[string]string{"/run/secrets/cookie": e.file("cookie", e.newSecret(), 0o444)}
}

func imagesHaveTheUsualFiles(e *engine) {
	for name, image := range e.images {
		tmp, err := os.Stat(image.root + "/tmp")
		if err != nil || tmp.Mode() != fs.ModeDir|fs.ModeSticky|0o777 {
			e.Errorf("%s: /tmp is %v, %v", name, tmp, err)
		}
		roots, err := os.ReadFile(image.root + "/etc/ssl/certs/ca-certificates.crt")
		if err != nil || !x509.NewCertPool().AppendCertsFromPEM(roots) {
			e.Errorf("%s has no root certificates: %v", name, err)
		}

		notices, err := os.ReadFile(image.root + "/licenses/THIRD_PARTY_NOTICES")
		e.must(err)
		modules, ofRoots, _ := strings.Cut(string(notices), "==== ca-certificates ====")
		if !strings.Contains(modules, "==== github.com/spf13/cobra@") || !strings.Contains(ofRoots, "Mozilla Public License") {
			e.Errorf("%s lacks the notice of a module, or of the root certificates", name)
		}
	}
}

func demoRuns(e *engine) {
	e.start(spec{args: []string{"demo"}}).exits(0, "All nodes have stopped")
}

func commandsFindTheCookie(e *engine) {
	cookie := e.newCookie()
	for name := range e.images {
		b := e.start(spec{image: name, mounts: cookie})
		b.exec("wait --timeout 3m")
		b.exec("status")
		b.exec("plan update " + b.hostname + " 5") // saves a file beside the link to the cookie
	}
	e.start(spec{args: []string{"status"}}).exits(5, "it is a link to /run/secrets/cookie")
	e.start(spec{}).exits(5, "/run/secrets/cookie: no such file")
}

// listeners returns the local addresses of the container's listening sockets.
func (b *box) listeners() string {
	script := "ss -Hltn | awk '{ print $4 }' | LC_ALL=C sort"
	return strings.Join(strings.Fields(b.configure(script)), " ")
}

func (b *box) listensAt(want string) {
	b.engine.Helper()
	b.logs("listens at")
	if got := b.listeners(); got != want {
		b.engine.Errorf("with %q and %q, the node listens at %s, want %s", b.env, b.args, got, want)
	}
}

func settingsOverrideTheImage(e *engine) {
	cookie := e.newCookie()
	e.start(spec{mounts: cookie}).listensAt("*:7022 *:7080")
	e.start(spec{mounts: cookie, env: []string{"CLUSTERLUCK_HTTP=off"}}).listensAt("*:7022")
	e.start(spec{mounts: cookie, env: []string{"CLUSTERLUCK_HOST=127.0.0.1"}}).listensAt("*:7080 127.0.0.1:7022")
	e.start(spec{mounts: cookie, args: []string{"serve", "--container", "--port", "7023"}}).listensAt("*:7023 *:7080")

	b := e.start(spec{env: []string{"CLUSTERLUCK_KEY=" + strings.TrimSpace(e.newSecret())}})
	b.listensAt("*:7022 *:7080")
	b.exec("ping")
}

func commandLinesKeepTheirMeaning(e *engine) {
	cookie := e.newCookie()
	e.start(spec{args: []string{"serve", "--insecure"}}).listensAt("127.0.0.1:7022 127.0.0.1:7080")
	e.start(spec{mounts: cookie, args: []string{"serve"}}).listensAt("127.0.0.1:7022 127.0.0.1:7080")
	all := strings.Fields("serve --host 0.0.0.0 --http 0.0.0.0:7080 --data-dir /data --cookie-file /run/secrets/cookie")
	e.start(spec{mounts: cookie, args: all}).listensAt("*:7022 *:7080")

	service := e.start(spec{image: "carts", mounts: cookie})
	service.logs("serving")
	if got := service.listeners(); got != "127.0.0.1:7022 127.0.0.1:7080" {
		e.Errorf("the service listens at %s, want loopback", got)
	}
}

func errorsNameTheUserAndTheOwner(e *engine) {
	const user = "this process runs as user 65532 and group 65532"
	secret := e.newSecret()
	private := map[string]string{"/run/secrets/cookie": e.file("private", secret, 0o600)}
	const ofSecret = "/run/secrets/cookie has owner 0, group 0 and mode 0600"
	e.start(spec{mounts: private}).exits(2, user, ofSecret)
	e.start(spec{mounts: private, args: []string{"status"}}).exits(2, user, ofSecret)
	e.start(spec{mounts: private, image: "carts"}).exits(1, user, ofSecret)

	hidden := filepath.Join(e.dir, "secrets")
	e.must(os.Mkdir(hidden, 0o700))
	e.file("secrets/cookie", secret, 0o644)
	e.start(spec{mounts: map[string]string{"/run/secrets": hidden}, image: "carts"}).exits(1, user, "/run/secrets has owner 0, group 0 and mode 0700")

	mounts := e.newCookie()
	mounts["/token"] = private["/run/secrets/cookie"]
	e.start(spec{mounts: mounts, env: []string{"CLUSTERLUCK_HTTP_TOKEN_FILE=/token"}}).exits(2, user, "/token has owner 0")

	mounts["/data"] = filepath.Join(e.dir, "data")
	e.must(os.Mkdir(mounts["/data"], 0o755))
	const ofData = "/data has owner 0, group 0 and mode 0755"
	for _, env := range [][]string{nil, {"CLUSTERLUCK_HTTP=off"}} { // the first fails to write the token of the page
		b := e.start(spec{mounts: mounts, env: env})
		b.exits(2, "--data-dir", user, ofData)
		b.count("token-file", 0)
	}
	e.start(spec{mounts: mounts, image: "carts", env: []string{"CLUSTERLUCK_DATA_DIR=/data"}}).exits(1, user, ofData)
}

func errorSaysHowToKeepTheID(e *engine) {
	mounts := e.newCookie()
	mounts["/data"] = e.volume("data")
	first := e.start(spec{mounts: mounts, hostname: "first"})
	first.logs("listens at")
	first.exec("join ring") // a node saves no state before its first change
	e.stop(first)

	advice := []string{`CLUSTERLUCK_ID or Config.ID to "first"`, "host name"}
	e.start(spec{mounts: mounts}).exits(2, advice...)
	e.start(spec{mounts: mounts, image: "carts", env: []string{"CLUSTERLUCK_DATA_DIR=/data"}}).exits(1, advice...)
	e.start(spec{mounts: mounts, env: []string{"CLUSTERLUCK_ID=first"}}).logs(`node "first" listens at`)
}
