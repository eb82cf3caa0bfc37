package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// FromEnv returns the Config that the environment describes. Each flag of "clusterluck serve"
// is a variable with the same meaning and default, such as CLUSTERLUCK_DATA_DIR for --data-dir.
// CLUSTERLUCK_SHUTDOWN_DELAY and CLUSTERLUCK_DRAIN_TIMEOUT set the fields of those names; a
// delay of 0 disables it. FromEnv does not read the command's config file.
//
// FromEnv reads the cookie, token and TLS files. If no cookie is configured, it uses the one
// in the user's config directory, and generates that if necessary. The node logs to standard
// error, where FromEnv also warns of each unknown variable that begins with CLUSTERLUCK_.
// The error names every invalid variable, and wraps [membership.ErrConfig].
func FromEnv() (Config, error) { return FromEnvWithStore(nil) }

// FromEnvWithStore is like [FromEnv], but sets Config.Store. Unless store is nil, it chooses no ID,
// address or cookie, and does not set Config.Reload.
func FromEnvWithStore(store *Store) (Config, error) {
	e := environment{replica: store != nil}
	c := Config{
		Store: store,
		Node:  e.node(), HTTP: e.text("http"), Leave: value(&e, "leave-on-exit", false, strconv.ParseBool),
		ShutdownDelay: e.duration("shutdown-delay"), DrainTimeout: e.duration("drain-timeout"),
		Token: value(&e, "http-token-file", "", nodeconf.ReadToken),
	}
	if c.ShutdownDelay == 0 && e.text("shutdown-delay") != "" {
		c.ShutdownDelay = -1
	}
	certs := e.tls()
	c.Node.TLS = certs.Current
	cookieFile := e.cookies(&c.Node)
	// The command may run in the same environment, as in a shell or a container.
	known := append(e.read, "color", "config", "context", "database", "database-file", "database-table", "output", "timeout")
	for _, warning := range nodeconf.UnknownVariables(os.Environ(), known) {
		c.Node.Logger.Warn(warning)
	}
	if err := errors.Join(e.errs...); err != nil {
		return Config{}, fmt.Errorf("service: %w%.0w", err, membership.ErrConfig)
	}
	if e.replica {
		c.Node.Addr = "" // it depends on the store
		return c, nil
	}
	c.Reload = func(ctx context.Context, node *membership.Cluster) {
		certs.Reload(node.Kernel().SetTLS, node.Logger())
		if cookieFile != "" {
			reloadCookies(ctx, node, cookieFile)
		}
	}
	return c, nil
}

// An environment reads settings by their flag names, and collects the errors.
type environment struct {
	read []string // the flags whose variables were read
	errs []error

	replica bool // the node gets no default ID or cookie
}

func (e *environment) node() membership.Config {
	c := membership.Config{
		ID: cmp.Or(e.text("id"), e.text("instance")), Addr: e.addr(), Advertise: value(e, "advertise", "", nodeconf.Advertise),
		Ring: e.text("ring"), Dir: e.text("data-dir"), Zone: e.text("zone"),
		Weight: value(e, "weight", 0, parseInt), MinMembers: value(e, "min-members", 0, parseInt),
		NoRelay:         value(e, "no-relay", false, strconv.ParseBool),
		AllowWeakCookie: value(e, "allow-weak-cookie", false, strconv.ParseBool),
		Insecure:        value(e, "insecure", false, strconv.ParseBool),
		Layout: membership.Layout{
			Rule:   value(e, "layout", hashring.V1, hashring.ParseLayout),
			Copies: e.aliased("replicas", "pfactor", 2), Weight: e.aliased("default-weight", "rfactor", membership.DefaultWeight),
		},
		Eviction:    e.eviction(),
		ForgetAfter: e.duration("forget-after"),
		Logger:      slog.New(slog.NewTextHandler(os.Stderr, nil)),
	}
	switch format := e.text("log-format"); format {
	case "json":
		c.Logger = slog.New(slog.NewJSONHandler(os.Stderr, nil))
	case "", "text":
	default:
		e.check("log-format", fmt.Errorf("got %.64q, want text or json", format))
	}
	if c.ID == "" && !e.replica {
		var err error
		c.ID, err = os.Hostname()
		e.check("id", err)
	}
	if meet := e.text("meet"); meet != "" {
		for text := range strings.SplitSeq(meet, ",") {
			_, seed := nodeconf.Seed(text)
			c.Join = append(c.Join, seed)
		}
	}
	return c
}

func (e *environment) eviction() membership.Eviction {
	quorum := value(e, "evict-quorum", 0, parseInt)
	side, err := nodeconf.EvictionSide(e.text("evict-side"), quorum, nodeconf.EnvName)
	e.errs = append(e.errs, err)
	return membership.Eviction{
		After: e.duration("evict-after"), Side: side, Quorum: quorum, Readmit: value(e, "readmit", false, strconv.ParseBool),
	}
}

// The defaults of the address to listen on.
const (
	loopback    = "127.0.0.1"
	defaultPort = "7022"
)

// addr returns the address to listen on.
func (e *environment) addr() string {
	host, port := e.hostPort()
	return net.JoinHostPort(cmp.Or(host, loopback), cmp.Or(port, defaultPort))
}

// replicaAddrs returns the addresses that a replica tries to listen on, and completes c.Advertise.
func (e *environment) replicaAddrs(c *membership.Config, defaultHost func() string) []string {
	c.Advertise = cmp.Or(c.Advertise, value(e, "advertise", "", nodeconf.Advertise))
	host, port := e.hostPort()
	if host == "" {
		host = defaultHost()
	}
	addrs := []string{net.JoinHostPort(host, cmp.Or(port, defaultPort))}
	forwarded := c.Advertise != "" && !strings.HasSuffix(c.Advertise, ":0") // to a port that must not change
	if port == "" && !forwarded {
		addrs = append(addrs, net.JoinHostPort(host, "0"))
	}
	return addrs
}

// hostPort returns the parts of the address to listen on, which may be empty. A host may include the port.
func (e *environment) hostPort() (host, port string) {
	port, from := e.text("port"), "port"
	for _, flag := range []string{"hostname", "host"} {
		h, p, err := net.SplitHostPort(e.text(flag))
		switch {
		case err != nil:
			host = cmp.Or(strings.Trim(e.text(flag), "[]"), host)
		case h == "":
			e.check(flag, errors.New("want HOST or HOST:PORT, such as 10.0.0.7:7022 or [::1]:7022"))
		case port != "" && port != p:
			e.conflict(flag, from)
		default:
			host, port, from = h, p, flag
		}
	}
	if port == "" {
		return host, ""
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		e.check(from, fmt.Errorf("invalid port %.64q, want 0 to 65535", port))
	}
	return host, strconv.FormatUint(n, 10)
}

func (e *environment) tls() *nodeconf.TLSReloader {
	files := nodeconf.TLSFiles{CA: e.text("tls-ca"), Cert: e.text("tls-cert"), Key: e.text("tls-key")}
	config, err := files.Config(nodeconf.EnvName)
	e.errs = append(e.errs, err)
	if config != nil && len(config.Certificates) == 0 {
		e.check("tls-cert", errors.New("a node with CA certificates also needs its own certificate"))
	}
	return &nodeconf.TLSReloader{Files: files, Name: nodeconf.EnvName, Current: config}
}

// cookies sets the cookies of c, and returns the path of their file, if they have one.
func (e *environment) cookies(c *membership.Config) (path string) {
	key, path := e.text("key"), e.text("cookie-file")
	switch {
	case key != "" && path != "":
		e.conflict("key", "cookie-file")
	case c.Insecure && key != "":
		e.conflict("insecure", "key")
	case c.Insecure && path != "":
		e.conflict("insecure", "cookie-file")
	case key != "":
		c.Cookie = key
		e.check("key", nodeconf.CheckNodeCookies([]string{key}))
	case e.replica && path == "":
	case !c.Insecure:
		var err error
		if path == "" {
			path, err = defaultCookieFile(c.Logger)
		}
		if err == nil {
			c.Cookie, c.AcceptCookies, err = readCookies(path)
		}
		e.check("cookie-file", err)
	}
	return path
}

func defaultCookieFile(log *slog.Logger) (string, error) {
	path, err := nodeconf.DefaultCookieFile()
	if err != nil {
		return "", err
	}
	created, err := nodeconf.CreateCookie(path)
	if created {
		log.Info("generated a cookie: copy it to the other nodes", "file", path)
	}
	return path, err
}

func readCookies(path string) (cookie string, accept []string, err error) {
	cookies, _, err := nodeconf.ReadSecrets(path)
	if err != nil {
		return "", nil, err
	}
	return cookies[0], cookies[1:], nodeconf.CheckNodeCookies(cookies)
}

func reloadCookies(ctx context.Context, node *membership.Cluster, path string) {
	cookie, accept, err := readCookies(path)
	if err == nil {
		err = node.SetCookies(ctx, cookie, accept...)
	}
	if err != nil {
		node.Logger().Error("keeping the previous cookies", "err", err)
		return
	}
	node.Logger().Info("reloaded the cookies", "cookies", 1+len(accept))
}

func (e *environment) text(flag string) string {
	e.read = append(e.read, flag)
	return os.Getenv(nodeconf.EnvName(flag))
}

func (e *environment) duration(flag string) time.Duration {
	d := value(e, flag, 0, time.ParseDuration)
	if d < 0 {
		e.check(flag, fmt.Errorf("got %v, want 0 or more", d))
	}
	return d
}

// aliased returns a number that has two names.
func (e *environment) aliased(flag, alias string, unset int) int {
	other := value(e, alias, unset, parseInt)
	n := value(e, flag, other, parseInt)
	if n != other && e.text(alias) != "" {
		e.conflict(flag, alias)
	}
	return n
}

func (e *environment) conflict(flag, other string) {
	e.check(flag, fmt.Errorf("conflicts with %s: set only one of them", nodeconf.EnvName(other)))
}

func (e *environment) check(flag string, err error) {
	if err != nil {
		e.errs = append(e.errs, fmt.Errorf("%s: %w", nodeconf.EnvName(flag), err))
	}
}

// value parses a setting, or returns unset if its variable is empty.
func value[T any](e *environment, flag string, unset T, parse func(string) (T, error)) T {
	text := e.text(flag)
	if text == "" {
		return unset
	}
	v, err := parse(text)
	e.check(flag, err)
	return v
}

// parseInt accepts the same numbers as a flag.
func parseInt(text string) (int, error) {
	n, err := strconv.ParseInt(text, 0, 0)
	return int(n), err
}
