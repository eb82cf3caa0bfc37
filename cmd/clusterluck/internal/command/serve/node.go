package serve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// nodeConfig returns the configuration of the node that the flags describe.
func nodeConfig(e *app.Env, s *serveFlags) (c membership.Config, err error) {
	s.host = strings.Trim(cmp.Or(s.host, e.Target.Hostname), "[]")
	advertise, err := nodeconf.Advertise(s.advertise)
	if err != nil {
		return c, cli.Usagef("--advertise %w", err)
	}
	if s.id = cmp.Or(s.id, e.Target.Instance); s.id == "" {
		if s.id, err = os.Hostname(); err != nil {
			return c, cli.Usagef("no --id: %w", err)
		}
	}
	if ip := net.ParseIP(s.host); e.Target.Insecure && ip != nil && !ip.IsLoopback() {
		return c, cli.Usagef("--insecure would give full control to any client that can reach %s: use a cookie, or a loopback --host", s.host)
	}
	layout, err := hashring.ParseLayout(s.layout)
	if err != nil {
		return c, cli.Usagef("--layout: %w", err)
	}
	if s.evictAfter < 0 {
		return c, cli.Usagef("invalid --evict-after %v: want a positive duration, or 0 to disable eviction", s.evictAfter)
	}
	side, err := nodeconf.EvictionSide(s.evictSide, s.evictQuorum, func(flag string) string { return "--" + flag })
	if err != nil {
		return c, cli.Usagef("%w", err)
	}
	if s.forgetAfter < 0 {
		return c, cli.Usagef("invalid --forget-after %v: want a positive duration, or 0 to remember all nodes", s.forgetAfter)
	}
	c = membership.Config{
		ID: s.id, Addr: net.JoinHostPort(s.host, strconv.Itoa(e.Target.Port)),
		Advertise: advertise, MinMembers: s.minMembers, NoRelay: s.noRelay,
		AllowWeakCookie: e.Target.Weak, Insecure: e.Target.Insecure,
		Ring: s.ring, Dir: s.dataDir, Zone: s.zone, Weight: s.weight,
		Layout:      membership.Layout{Rule: layout, Copies: s.replicas, Weight: s.defaultWeight},
		Eviction:    membership.Eviction{After: s.evictAfter, Side: side, Quorum: s.evictQuorum, Readmit: s.readmit},
		ForgetAfter: s.forgetAfter,
	}
	for _, text := range s.meet {
		_, seed := nodeconf.Seed(text)
		c.Join = append(c.Join, seed)
	}
	if c.TLS, err = e.Target.TLS.Config(); err != nil {
		return c, err
	}
	if c.TLS != nil && len(c.TLS.Certificates) == 0 {
		return c, cli.Usagef("--tls-ca: a node also needs its own certificate: set --tls-cert and --tls-key")
	}
	if c.Logger, err = newLogger(e, s.logFormat); err != nil {
		return c, err
	}
	cookies, err := ownCookies(e)
	if len(cookies) > 0 {
		c.Cookie, c.AcceptCookies = cookies[0], cookies[1:]
	}
	return c, err
}

// expect warns about each ID in --meet that is not a member after the node has joined,
// since a different node may be listening at that address.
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

func newLogger(e *app.Env, format string) (*slog.Logger, error) {
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(e.Stderr, nil)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(e.Stderr, nil)), nil
	}
	return nil, cli.Usagef("--log-format %q: use text or json", format)
}

// ownCookies returns the node's cookies, starting with the one that it dials with. It
// returns none with --insecure.
func ownCookies(e *app.Env) ([]string, error) {
	cookies, err := findCookies(e)
	if err := nodeconf.CheckNodeCookies(cookies); err != nil {
		return nil, cli.Usagef("%w", err)
	}
	return cookies, err
}

// findCookies reads the cookies that the flags name, and generates the default cookie file
// if it does not exist yet.
func findCookies(e *app.Env) ([]string, error) {
	path := e.Target.CookieFile
	if e.Target.Insecure || e.Target.Key != "" {
		cookie, err := e.Target.Cookie()
		if cookie == "" {
			return nil, err
		}
		return []string{cookie}, err
	}
	if path != "" {
		return nodeCookies(e, path)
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
		e.Note("generated a cookie in %s: copy it to the other nodes", path)
	}
	return nodeCookies(e, path)
}

// nodeCookies returns the cookies that a node accepts. The initial version did not decode the
// file, so a byte order mark was part of its cookie. The node also accepts that form of the
// first line, which lets peers that are not upgraded yet connect to it.
func nodeCookies(e *app.Env, path string) ([]string, error) {
	cookies, data, err := app.ReadCookies(path)
	if err != nil {
		return nil, err
	}
	raw, _, _ := strings.Cut(string(data), "\n")
	raw = strings.TrimSpace(raw)
	text := strings.NewReplacer("\ufeff", "", "\xff\xfe", "", "\xfe\xff", "", "\x00", "").Replace(raw)
	if raw == cookies[0] || strings.TrimSpace(text) != cookies[0] {
		return cookies, nil
	}
	e.Note("%s has a byte order mark, which the initial version took as part of the cookie: such nodes can connect to this one, "+
		"but refuse its connections; when all nodes are upgraded, save the file as UTF-8 without the mark", path)
	return append(cookies, raw), nil
}
