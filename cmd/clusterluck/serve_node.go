package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// node returns the configuration of the node that the flags describe.
func (e *env) node(s *serveFlags) (c membership.Config, err error) {
	s.host = strings.Trim(cmp.Or(s.host, e.target.hostname), "[]")
	advertise, err := advertiseAddr(s.advertise)
	if err != nil {
		return c, err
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
	c = membership.Config{
		ID: s.id, Addr: net.JoinHostPort(s.host, strconv.Itoa(e.target.port)),
		Advertise: advertise, MinMembers: s.minMembers, NoRelay: s.noRelay,
		AllowWeakCookie: e.target.weak, Insecure: e.target.insecure,
		Ring: s.ring, Dir: s.dataDir, Zone: s.zone, Weight: s.weight,
		Layout:   membership.Layout{Rule: layout, Copies: s.replicas, Weight: s.defaultWeight},
		Eviction: membership.Eviction{After: s.evictAfter, Readmit: s.readmit},
	}
	for _, text := range s.meet {
		_, seed := seed(text)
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

// advertiseAddr converts the value of --advertise to a Config.Advertise. Without a port it
// uses port 0, which stands for the listening port.
func advertiseAddr(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), "0"
	}
	_, notIP := netip.ParseAddr(host)
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || notIP != nil && strings.ContainsAny(host, ":/@, ") {
		return "", cli.Usagef("--advertise %s: want a host or host:port, such as 10.0.0.7:7022", text)
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

// seed takes apart a value of --meet: the id that is expected there, if any, and where to
// look as [membership.Config] has it.
func seed(text string) (id, where string) {
	if name, ok := strings.CutPrefix(text, "dns+srv:"); ok {
		return "", "srv:" + name
	}
	if i := strings.LastIndexByte(text, '@'); i >= 0 {
		return text[:i], text[i+1:]
	}
	return "", text
}

// expect warns of ids in --meet that no member has: somebody else may listen there.
func (s *serveFlags) expect(ctx context.Context, c *membership.Cluster, log *slog.Logger) {
	if c.WaitConverged(ctx) != nil {
		return
	}
	for _, text := range s.meet {
		id, where := seed(text)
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
	for _, cookie := range cookies {
		if strings.HasPrefix(cookie, "clk1-observer-") || strings.HasPrefix(cookie, "clk1-admin-") {
			return nil, cli.Usagef("a derived observer or admin cookie cannot run a node: use the same cookie as the other nodes")
		}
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
	path, err := defaultCookieFile()
	if err != nil {
		return nil, cli.Usagef("%w: set --cookie-file", err)
	}
	cookie := transport.NewCookie()
	err = os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = writeNew(path, cookie+"\n")
	}
	if errors.Is(err, fs.ErrExist) {
		return e.nodeCookies(path)
	}
	if err != nil {
		return nil, cli.Usagef("cannot generate a cookie: %w: set --cookie-file", err)
	}
	e.note("generated a cookie in %s: copy it to the other nodes", path)
	return []string{cookie}, nil
}

// writeNew writes a file that nobody else may read, unless it exists.
func writeNew(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
