package service

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// cookies sets the cookies of c, and returns the path of their file, if they have one.
func (s *settings) cookies(c *membership.Config) (path string) {
	key, path := s.text("key"), s.text("cookie-file")
	switch {
	case key != "" && path != "":
		s.conflict("key", "cookie-file")
	case c.Insecure && key != "":
		s.conflict("insecure", "key")
	case c.Insecure && path != "":
		s.conflict("insecure", "cookie-file")
	case key != "":
		c.Cookie = key
		s.check("key", nodeconf.CheckNodeCookies([]string{key}))
	case s.store != nil && path == "":
	case !c.Insecure:
		var err error
		if path == "" {
			path, err = defaultCookieFile(c.Logger)
		}
		if err == nil {
			c.Cookie, c.AcceptCookies, err = readCookies(path, c.Logger)
		}
		s.check("cookie-file", err)
	}
	return path
}

func defaultCookieFile(log *slog.Logger) (string, error) {
	path, err := nodeconf.DefaultCookieFile()
	if err != nil {
		return "", err
	}
	created, err := nodeconf.CreateCookie(path)
	if err != nil {
		return "", fmt.Errorf("not set, and no cookie can be generated: %w", err)
	}
	if created {
		log.Info("generated a cookie: copy it to the other nodes", "file", path)
	}
	return path, nil
}

func readCookies(path string, log *slog.Logger) (cookie string, accept []string, err error) {
	cookies, data, err := nodeconf.ReadSecrets(path)
	if err != nil {
		return "", nil, err
	}
	if raw, ok := undecodedCookie(data, cookies[0]); ok {
		log.Warn("the cookie file has a byte order mark, which some older releases took as part of the cookie: their nodes can connect "+
			"to this one, but refuse its connections; when all nodes are upgraded, save the file as UTF-8 without the mark", "file", path)
		cookies = append(cookies, raw)
	}
	return cookies[0], cookies[1:], nodeconf.CheckNodeCookies(cookies)
}

// undecodedCookie returns the first line of a cookie file as the earliest release read it, with its
// byte order mark. It reports whether that line is another form of cookie.
func undecodedCookie(file []byte, cookie string) (raw string, ok bool) {
	raw, _, _ = strings.Cut(string(file), "\n")
	raw = strings.TrimSpace(raw)
	text := strings.NewReplacer("\ufeff", "", "\xff\xfe", "", "\xfe\xff", "", "\x00", "").Replace(raw)
	return raw, raw != cookie && strings.TrimSpace(text) == cookie
}

func reloadCookies(ctx context.Context, node *membership.Cluster, path string) {
	if path == "" {
		node.Logger().Info("no cookie to reload: this node has no cookie file")
		return
	}
	cookie, accept, err := readCookies(path, node.Logger())
	if err == nil {
		err = node.SetCookies(ctx, cookie, accept...)
	}
	if err != nil {
		node.Logger().Error("keeping the previous cookies", "err", err)
		return
	}
	node.Logger().Info("reloaded the cookies", "cookies", 1+len(accept))
}
