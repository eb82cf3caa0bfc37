package main

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// node returns the configuration of the node that the flags describe.
func (e *env) node(s *serveFlags) (c membership.Config, err error) {
	s.host = strings.Trim(cmp.Or(s.host, e.target.hostname), "[]")
	advertise, err := nodeconf.Advertise(s.advertise)
	if err != nil {
		return c, cli.Usagef("--advertise %w", err)
	}
	if s.id = cmp.Or(s.id, e.target.instance); s.id == "" {
		if s.id, err = os.Hostname(); err != nil {
			return c, cli.Usagef("no --id: %w", err)
		}
	}
	if ip := net.ParseIP(s.host); e.target.insecure && ip != nil && !ip.IsLoopback() {
		return c, cli.Usagef("--insecure would give full control to any client that can reach %s: use a cookie, or a loopback --host", s.host)
	}
	layout, err := hashring.ParseLayout(s.layout)
	if err != nil {
		return c, cli.Usagef("--layout: %w", err)
	}
	if s.evictAfter < 0 {
		return c, cli.Usagef("invalid --evict-after %v: want a positive duration, or 0 to disable eviction", s.evictAfter)
	}
	if s.forgetAfter < 0 {
		return c, cli.Usagef("invalid --forget-after %v: want a positive duration, or 0 to remember all nodes", s.forgetAfter)
	}
	c = membership.Config{
		ID: s.id, Addr: net.JoinHostPort(s.host, strconv.Itoa(e.target.port)),
		Advertise: advertise, MinMembers: s.minMembers, NoRelay: s.noRelay,
		AllowWeakCookie: e.target.weak, Insecure: e.target.insecure,
		Ring: s.ring, Dir: s.dataDir, Zone: s.zone, Weight: s.weight,
		Layout:   membership.Layout{Rule: layout, Copies: s.replicas, Weight: s.defaultWeight},
		Eviction: membership.Eviction{After: s.evictAfter, Readmit: s.readmit}, ForgetAfter: s.forgetAfter,
	}
	for _, text := range s.meet {
		_, seed := nodeconf.Seed(text)
		c.Join = append(c.Join, seed)
	}
	if c.TLS, err = e.target.tls.config(); err != nil {
		return c, err
	}
	if c.TLS != nil && len(c.TLS.Certificates) == 0 {
		return c, cli.Usagef("--tls-ca: a node also needs its own certificate: set --tls-cert and --tls-key")
	}
	if c.Logger, err = e.logger(s.logFormat); err != nil {
		return c, err
	}
	cookies, err := e.ownCookies()
	if len(cookies) > 0 {
		c.Cookie, c.AcceptCookies = cookies[0], cookies[1:]
	}
	return c, err
}

// expect warns of ids in --meet that no member has: somebody else may listen there.
func (s *serveFlags) expect(ctx context.Context, c *membership.Cluster, log *slog.Logger) {
	if c.WaitConverged(ctx) != nil {
		return
	}
	for _, text := range s.meet {
		id, where := nodeconf.Seed(text)
		if _, ok := c.Member(id); id != "" && !ok {
			log.Warn("the ring has no member with the ID given in --meet", "id", id, "addr", where)
		}
	}
}

func (e *env) logger(format string) (*slog.Logger, error) {
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(e.stderr, nil)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(e.stderr, nil)), nil
	}
	return nil, cli.Usagef("--log-format %q: use text or json", format)
}

// ownCookies returns the cookies of a node, that which it uses first. There are none with
// --insecure.
func (e *env) ownCookies() ([]string, error) {
	cookies, err := e.findCookies()
	if err := nodeconf.CheckNodeCookies(cookies); err != nil {
		return nil, cli.Usagef("%w", err)
	}
	return cookies, err
}

// findCookies finds them, and makes one where nobody has one yet.
func (e *env) findCookies() ([]string, error) {
	path := e.target.cookieFile
	if e.target.insecure || e.target.key != "" {
		cookie, err := e.target.cookie()
		if cookie == "" {
			return nil, err
		}
		return []string{cookie}, err
	}
	if path != "" {
		return e.nodeCookies(path)
	}
	path, err := nodeconf.DefaultCookieFile()
	if err != nil {
		return nil, cli.Usagef("%w: set --cookie-file", err)
	}
	created, err := nodeconf.CreateCookie(path)
	if err != nil {
		return nil, cli.Usagef("cannot generate a cookie: %w: set --cookie-file", err)
	}
	if created {
		e.note("generated a cookie in %s: copy it to the other nodes", path)
	}
	return e.nodeCookies(path)
}
