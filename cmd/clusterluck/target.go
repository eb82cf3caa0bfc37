package main

import (
	"context"
	"crypto/x509"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// defaultPort is where nodes listen unless told otherwise, as those of the original.
const defaultPort = 7022

// A target says which node a command is for, and what proves that it may ask.
type target struct {
	instance   string
	hostname   string
	port       int
	key        string
	cookieFile string
	insecure   bool
	weak       bool
	tls        tlsFiles
	timeout    time.Duration
}

func (t *target) flags(f *pflag.FlagSet) {
	f.StringVarP(&t.instance, "instance", "I", "", "expected ID of the node; a mismatch only prints a warning")
	f.StringVarP(&t.hostname, "hostname", "H", "127.0.0.1", "node's `host[:port]`, such as 10.0.0.7:7022 or [::1]:7022")
	f.IntVarP(&t.port, "port", "p", defaultPort, "port of the node, if --hostname has none")
	f.StringVarP(&t.key, "key", "a", "", "cluster cookie (shared secret); prefer --cookie-file, which keeps it out of the process list")
	f.StringVar(&t.cookieFile, "cookie-file", "", "`file` containing the cookie (default clusterluck/cookie in the user's config directory)")
	f.BoolVar(&t.weak, "allow-weak-cookie", false, "accept a cookie shorter than 16 characters")
	f.BoolVar(&t.insecure, "insecure", false, "use no cookie, which gives full control to any client that can reach the node")
	f.StringVar(&t.tls.ca, "tls-ca", "", "PEM `file` of the CA certificates that sign node certificates")
	f.StringVar(&t.tls.cert, "tls-cert", "", "PEM `file` of the certificate to present")
	f.StringVar(&t.tls.key, "tls-key", "", "PEM `file` of the private key for --tls-cert")
	f.DurationVar(&t.timeout, "timeout", 5*time.Second, "maximum time to wait for the node")
}

// settle refuses values that cannot be, and decides which cookie is used where several are
// given, by where they are from. Two that count as much contradict each other.
func (t *target) settle(from map[string]settings.Origin) error {
	t.hostname = strings.Trim(t.hostname, "[]") // of an IPv6 address
	if t.port < 0 || t.port > 65535 {
		return cli.Usagef("--port %d: want 0 to 65535", t.port)
	}
	if t.timeout <= 0 {
		return cli.Usagef("--timeout %v: want more than 0", t.timeout)
	}
	used, rank := "", -1
	for _, way := range []struct {
		flag  string
		given bool
	}{{"key", t.key != ""}, {"cookie-file", t.cookieFile != ""}, {"insecure", t.insecure}} {
		switch r := from[way.flag].Rank(); {
		case !way.given:
		case r == rank && r > 0:
			return cli.Usagef("--%s and --%s are mutually exclusive", used, way.flag)
		case r > rank:
			used, rank = way.flag, r
		}
	}
	if used != "key" {
		t.key = ""
	}
	if used != "cookie-file" {
		t.cookieFile = ""
	}
	t.insecure = used == "insecure"
	return nil
}

func (t *target) addr() string { return net.JoinHostPort(t.hostname, strconv.Itoa(t.port)) }

// cookie returns the cookie to use, empty if there is to be none.
func (t *target) cookie() (string, error) {
	switch {
	case t.insecure:
		return "", nil
	case t.key != "":
		return t.key, nil
	}
	path := t.cookieFile
	if path == "" {
		var err error
		if path, err = nodeconf.DefaultCookieFile(); err != nil {
			return "", cli.Usagef("%w: set --cookie-file", err)
		}
	}
	return readCookie(path)
}

// ask has f talk to the node that the flags name: over the connection of the session, or
// over one of its own. The context that f gets ends after --timeout.
func (e *env) ask(ctx context.Context, f func(context.Context, *client.Client) error) (err error) {
	dial := e.dial
	if e.links != nil {
		dial = e.links.dial(e)
	}
	c, err := dial(ctx)
	if err != nil {
		return err
	}
	e.observer = c.Observer
	if e.links == nil {
		defer func() {
			if err != nil { // nothing is on its way, and the node may not answer
				c.Abort()
			} else {
				c.Close()
			}
		}()
	}
	ctx, cancel := context.WithTimeout(ctx, e.target.timeout)
	defer cancel()
	return f(ctx, c)
}

// dial connects to the node that the flags name.
func (e *env) dial(ctx context.Context) (*client.Client, error) {
	tool, err := e.tool(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.target.timeout)
	defer cancel()
	c, err := tool.Dial(ctx, e.target.addr())
	if err != nil {
		tool.Abort()
		return nil, err
	}
	e.checkInstance(c)
	return c, nil
}

// checkInstance says so if a node is not the one that was expected.
func (e *env) checkInstance(c *client.Client) {
	if want := e.target.instance; want != "" && want != c.Node {
		e.note("the node at %s is %q, not %q", c.Addr, c.Node, want)
	}
}

// tool starts what connects to nodes, with the cookie that the flags name. Call it before a
// timeout starts: stretching a passphrase can take seconds on a busy machine.
func (e *env) tool(ctx context.Context) (t client.Tool, err error) {
	cookie, err := e.target.cookie()
	if err != nil {
		return t, err
	}
	if e.target.key != "" && e.finder.Origins["key"] == settings.FromCommandLine {
		e.note("--key exposes the cookie in the process list: use --cookie-file instead")
	}
	tls, err := e.target.tls.config()
	if err != nil {
		return t, err
	}
	if nodeconf.LacksUsage(tls, x509.ExtKeyUsageClientAuth) {
		e.note("%s lacks the clientAuth extended key usage: nodes that verify certificates will reject it", e.target.tls.cert)
	}
	t, err = client.Start(ctx, client.Config{Cookie: cookie, AllowWeakCookie: e.target.weak, TLS: tls, Network: e.network})
	return t, explainCookie(err)
}
