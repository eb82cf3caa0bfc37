package serve

import (
	"crypto/rand"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/denied"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
)

// A web is the HTTP listener of a node, and its token.
type web struct {
	listener net.Listener // nil if HTTP is off
	token    string
	file     string // the file that has the token, if any
}

// listen opens the address of --http. If the default address is in use, as by another node on
// this machine, it opens any free port instead.
func listen(e *app.Env, s *serveFlags) (*web, error) {
	if s.http == "off" {
		return new(web), nil
	}
	l, err := net.Listen("tcp", s.http)
	if cli.IsAddrInUse(err) && e.Finder.Origins["http"] == settings.FromDefault {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, cli.Usagef("--http: %w: choose a different address, or off", err)
	}
	return &web{listener: l}, nil
}

// close frees the address, unless the node has done so.
func (w *web) close() {
	if w.listener != nil {
		_ = w.listener.Close()
	}
}

// setToken generates a token if the listener needs one and gets none.
func (w *web) setToken(e *app.Env, s *serveFlags, token string) (err error) {
	if w.listener == nil {
		return nil
	}
	w.token, w.file = token, s.tokenFile
	if token == "" && !w.listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		w.token = rand.Text()
		if !cli.IsTerminal(e.Stderr) { // stderr is a log, which others may read
			w.file, err = keepToken(s.dataDir, w.token)
		}
	}
	return err
}

// keepToken writes a token to a file that only this user can read, and returns its path.
func keepToken(dataDir, token string) (path string, err error) {
	dir := dataDir
	if dir == "" {
		if dir, err = settings.Dir(); err != nil {
			return "", cli.Usagef("--http: %w for the token: set --http-token-file or --data-dir", err)
		}
	}
	path = filepath.Join(dir, "page-token")
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = cli.WriteFile(path, func(w io.Writer) error {
			_, err := io.WriteString(w, token+"\n")
			return err
		})
	}

	err = denied.Explain(dir, err)
	switch {
	case err == nil:
		return path, nil
	case dataDir != "": // the node could not save its state either, so a token file would not help
		return "", cli.Usagef("--data-dir: %w", err)
	}
	return "", cli.Usagef("--http: token: %w: set --http-token-file", err)
}

// announce prints the URL of the page. It prints a token only if no file has it.
func (w *web) announce(note func(string, ...any), page string) {
	switch {
	case page == "":
	case w.token == "":
		note("the live page is at %s", page)
	case w.file != "":
		note("the live page is at %s?token=TOKEN, where TOKEN is in %s", page, w.file)
	default:
		note("the live page is at %s?token=%s", page, w.token)
		note("this token grants read access to the whole cluster; it is sent unencrypted, and changes at each start")
	}
}
