package app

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

// defaultPort is the default port of a node, as in the JavaScript clusterluck.
const defaultPort = 7022

// A Target holds the connection flags: the node that a command is for, and the credentials.
type Target struct {
	Instance   string
	Hostname   string
	Port       int
	Key        string
	CookieFile string
	Insecure   bool
	Weak       bool
	TLS        TLSFiles
	Database   DatabaseFlags
	Timeout    time.Duration
}

// Flags defines the connection flags.
func (t *Target) Flags(f *pflag.FlagSet) {
	f.StringVarP(&t.Instance, "instance", "I", "", "expected ID of the node; a mismatch only prints a warning")
	f.StringVarP(&t.Hostname, "hostname", "H", "127.0.0.1", "node's `host[:port]`, such as 10.0.0.7:7022 or [::1]:7022")
	f.IntVarP(&t.Port, "port", "p", defaultPort, "port of the node, if --hostname has none")
	f.StringVarP(&t.Key, "key", "a", "", "cluster cookie (shared secret); prefer --cookie-file, which keeps it out of the process list")
	f.StringVar(&t.CookieFile, "cookie-file", "", "`file` containing the cookie (default clusterluck/cookie in the user's config directory)")
	f.BoolVar(&t.Weak, "allow-weak-cookie", false, "accept a cookie shorter than 16 characters")
	f.BoolVar(&t.Insecure, "insecure", false, "use no cookie, which gives full control to any client that can reach the node")
	f.StringVar(&t.TLS.CA, "tls-ca", "", "PEM `file` of the CA certificates that sign node certificates")
	f.StringVar(&t.TLS.Cert, "tls-cert", "", "PEM `file` of the certificate to present")
	f.StringVar(&t.TLS.Key, "tls-key", "", "PEM `file` of the private key for --tls-cert")
	t.Database.define(f)
	f.DurationVar(&t.Timeout, "timeout", 5*time.Second, "maximum time to wait for the node")
}

// settle validates the flags. If several credentials are given, it keeps the one whose
// source has the highest precedence. Two of equal precedence are an error.
func (t *Target) settle(from map[string]settings.Origin) error {
	t.Hostname = strings.Trim(t.Hostname, "[]") // the brackets of an IPv6 address
	if t.Port < 0 || t.Port > 65535 {
		return cli.Usagef("--port %d: want 0 to 65535", t.Port)
	}
	if t.Timeout <= 0 {
		return cli.Usagef("--timeout %v: want more than 0", t.Timeout)
	}
	if err := t.Database.checkSecrecy(from); err != nil {
		return err
	}
	used, rank := "", -1
	for _, way := range []struct {
		flag  string
		given bool
	}{
		{"key", t.Key != ""}, {"cookie-file", t.CookieFile != ""}, {"insecure", t.Insecure},
		{"database", t.Database.URL != ""}, {"database-file", t.Database.File != ""},
	} {
		switch r := from[way.flag].Rank(); {
		case !way.given:
		case r == rank && r > 0:
			return cli.Usagef("--%s and --%s are mutually exclusive", used, way.flag)
		case r > rank:
			used, rank = way.flag, r
		}
	}
	if used != "key" {
		t.Key = ""
	}
	if used != "cookie-file" {
		t.CookieFile = ""
	}
	if used != "database" {
		t.Database.URL = ""
	}
	if used != "database-file" {
		t.Database.File = ""
	}
	t.Insecure = used == "insecure"
	return nil
}

// Addr returns the address of the node, as "host:port".
func (t *Target) Addr() string { return net.JoinHostPort(t.Hostname, strconv.Itoa(t.Port)) }

// Cookie returns the cookie to use, or "" with --insecure.
func (t *Target) Cookie() (string, error) {
	switch {
	case t.Database.Given():
		return "", cli.Usagef("the replicas of a database have no cookie: set --cookie-file")
	case t.Insecure:
		return "", nil
	case t.Key != "":
		return t.Key, nil
	}
	path := t.CookieFile
	if path == "" {
		var err error
		if path, err = nodeconf.DefaultCookieFile(); err != nil {
			return "", cli.Usagef("%w: set --cookie-file", err)
		}
	}
	return ReadCookie(path)
}

// Ask calls f with a connection to the node that the flags name: the session's connection, or
// a new one. The context of f ends after --timeout.
func (e *Env) Ask(ctx context.Context, f func(context.Context, *client.Client) error) (err error) {
	dial := e.dial
	if e.Links != nil {
		dial = e.Links.Dial(e)
	}
	c, err := dial(ctx)
	if err != nil {
		return err
	}
	e.observer = c.Observer
	if e.Links == nil {
		defer func() {
			if err != nil { // no cast is in flight, and the node may be unresponsive
				c.Abort()
			} else {
				c.Close()
			}
		}()
	}
	ctx, cancel := context.WithTimeout(ctx, e.Target.Timeout)
	defer cancel()
	return f(ctx, c)
}

// dial connects to the node that the flags name.
func (e *Env) dial(ctx context.Context) (*client.Client, error) {
	tool, err := e.tool(ctx)
	if err != nil {
		return nil, err
	}
	c, err := e.connect(ctx, tool)
	if err != nil {
		tool.Abort()
		return nil, err
	}
	e.checkInstance(c)
	return c, nil
}

func (e *Env) connect(ctx context.Context, tool client.Tool) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, e.Target.Timeout)
	defer cancel()
	if e.storeSuffices {
		return tool.DialNetworked(ctx)
	}
	if e.AnyReplica() {
		return tool.DialReplica(ctx)
	}
	c, err := tool.Dial(ctx, e.Target.Addr())
	return c, e.suggestDatabase(err)
}

// checkInstance warns if the node's ID differs from --instance.
func (e *Env) checkInstance(c *client.Client) {
	if want := e.Target.Instance; want != "" && want != c.Node {
		e.Note("the node at %s is %q, not %q", c.Addr, c.Node, want)
	}
}

// tool starts a [client.Tool] with the credentials in the flags. Call it before a timeout
// starts: stretching a passphrase can take seconds on a busy machine.
func (e *Env) tool(ctx context.Context) (t client.Tool, err error) {
	if e.Target.Database.Given() {
		return e.guestTool(ctx)
	}
	cookie, err := e.Target.Cookie()
	if err != nil {
		return t, e.suggestDatabase(err)
	}
	if e.Target.Key != "" && e.Finder.Origins["key"] == settings.FromCommandLine {
		e.Note("--key exposes the cookie in the process list: use --cookie-file instead")
	}
	tls, err := e.Target.TLS.Config()
	if err != nil {
		return t, err
	}
	if nodeconf.LacksUsage(tls, x509.ExtKeyUsageClientAuth) {
		e.Note("%s lacks the clientAuth extended key usage: nodes that verify certificates will reject it", e.Target.TLS.Cert)
	}
	t, err = client.Start(ctx, client.Config{Cookie: cookie, AllowWeakCookie: e.Target.Weak, TLS: tls, Network: e.Network})
	return t, ExplainCookie(err)
}

// This file parses the arguments that name nodes. An address is HOST:PORT, or HOST PORT as in
// the JavaScript clusterluck. Arguments that fit both forms have the JavaScript meaning.

// HasPort reports whether text has the form HOST:PORT. An IPv6 address without brackets does not.
func HasPort(text string) bool {
	_, _, err := net.SplitHostPort(text)
	return err == nil
}

// DrainTimeout is the default of --timeout for a request that drains entities.
const DrainTimeout = time.Minute

// DrainContext returns the context for a request that may drain entities, in place of the one from
// [Env.Ask]. Call it once the node has replied, so that a hung node is still reported quickly.
func (e *Env) DrainContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return e.ContextWithDefault(ctx, DrainTimeout)
}

// ContextWithDefault is like [Env.DrainContext], with another default of --timeout.
func (e *Env) ContextWithDefault(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if e.Finder.Origins["timeout"] == settings.FromDefault {
		e.Target.Timeout = timeout
	}
	return context.WithTimeout(ctx, e.Target.Timeout)
}

// AskUntimed is like [Env.Ask], but the context of f has no timeout. f must limit its own requests.
func (e *Env) AskUntimed(ctx context.Context, f func(context.Context, *client.Client) error) error {
	return e.Ask(ctx, func(_ context.Context, c *client.Client) error { return f(ctx, c) })
}

// PollInterval is the pause between two requests of a command that waits for a condition.
const PollInterval = 100 * time.Millisecond
