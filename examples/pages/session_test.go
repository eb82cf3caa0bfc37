//go:build unix

package pages_test

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// A session runs the commands of one tutorial. It differs from a reader's shell in three ways:
// a workspace supplies the modules, nodes listen on free ports, and curl is emulated.
type session struct {
	t        *testing.T
	dir      string               // the working directory
	env      []string             // the environment of every command
	database string               // the URL that replaces the page's DATABASE_URL
	terminal string               // the number of the current terminal
	nodes    map[string]*exec.Cmd // the running nodes, by terminal
	sawCrash map[*exec.Cmd]bool   // the nodes that were running when another one crashed
	addrs    map[string]string    // the real address for each address on the page

	// releaseGo is a go command that fetches a release. If it is set, the session uses no workspace.
	releaseGo string
}

var (
	addrPattern    = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	servingPattern = regexp.MustCompile(`msg=serving http=(\S+) addr=(\S+)\n`)
	warningPattern = regexp.MustCompile(`\b(WARN|ERROR)\b`)
	elapsedPattern = regexp.MustCompile(`\t[\d.]+s\n`)
	modulePattern  = regexp.MustCompile(`(?m)^\Qgithub.com/clusterluck/clusterluck\E\S* (.*)$`)
	tagPattern     = regexp.MustCompile(`^v\d+\.\d+\.\d+(-rc\.\d+)?$`)
)

func newSession(t *testing.T) *session {
	return &session{
		t:        t,
		dir:      t.TempDir(),
		env:      slices.Concat(os.Environ(), testenv.NewHome(t).Env(), []string{"GOWORK="}),
		database: os.Getenv("TUTORIAL_DATABASE_URL"),
		nodes:    make(map[string]*exec.Cmd),
		sawCrash: make(map[*exec.Cmd]bool),
		addrs:    make(map[string]string),

		releaseGo: os.Getenv("TUTORIAL_GO"),
	}
}

// runBlock runs each line of a shell block, and checks that the lines print want.
func (s *session) runBlock(block, want string) {
	lines := strings.Split(strings.TrimSpace(block), "\n")
	if last := lines[len(lines)-1]; strings.HasPrefix(last, "CLUSTERLUCK_") || strings.HasPrefix(last, "PORT=") {
		s.runLines(lines[:len(lines)-1])
		s.startNode(strings.Fields(last), want)
		return
	}

	// Requests that only read are repeated, because gossip and alarms take time.
	readOnly := !slices.ContainsFunc(lines, func(line string) bool {
		return !strings.HasPrefix(line, "curl http") && !strings.HasPrefix(line, "sleep ")
	})
	want = elapsedPattern.ReplaceAllString(want, "\n")
	var got string
	matches := func() bool {
		got = elapsedPattern.ReplaceAllString(s.runLines(lines), "\n")
		return got == want
	}
	if matches() || readOnly && testenv.Eventually(time.Minute, matches) {
		return
	}
	s.t.Fatalf("%sprinted:\n%swant:\n%s", block, got, want)
}

func (s *session) runLines(lines []string) string {
	var out strings.Builder
	for _, line := range lines {
		words := strings.Fields(line)
		switch {
		case words[0] == "mkdir":
			must(s.t, os.Mkdir(filepath.Join(s.dir, words[1]), 0o755))
		case words[0] == "cd":
			s.dir = filepath.Join(s.dir, words[1])
		case line == "(umask 077; head -c 24 /dev/urandom | base64 >token)":
			must(s.t, os.WriteFile(filepath.Join(s.dir, "token"), []byte(rand.Text()+"\n"), 0o600))
		case words[0] == "curl":
			out.WriteString(s.curl(words[1:]))
		case words[0] == "sleep": // runBlock polls instead
		case strings.HasPrefix(line, "export DATABASE_URL="):
			s.env = append(s.env, "DATABASE_URL="+s.database)
		case words[0] == "go" && s.releaseGo != "":
			out.WriteString(s.runGo(words[1:]...))
		case strings.HasPrefix(line, "go mod init "):
			s.runGo(words[1:]...)
			s.createWorkspace()
		case strings.HasPrefix(line, "go get "), line == "go mod tidy": // the workspace has the modules
		case words[0] == "go":
			out.WriteString(s.runGo(words[1:]...))
		default:
			s.t.Fatalf("unknown command %q", line)
		}
	}
	return out.String()
}

// createWorkspace joins the new module to the repository's. Module examples requires the database drivers.
func (s *session) createWorkspace() {
	args := []string{"work", "init", "."}
	for _, module := range []string{".", "transport", "membership", "observe", "examples"} {
		dir, err := filepath.Abs(filepath.Join("../..", module))
		must(s.t, err)
		args = append(args, dir)
	}
	s.runGo(args...)
}

// checkVersions checks that the new module uses one tagged version of all of this project's modules.
func (s *session) checkVersions() {
	list := s.runGo("list", "-m", "all")
	ours := modulePattern.FindAllStringSubmatch(list, -1)
	if len(ours) == 0 {
		s.t.Fatalf("go list -m all shows no module of this project:\n%s", list)
	}
	for _, m := range ours {
		s.t.Log(m[0])
		if version := m[1]; version != ours[0][1] || !tagPattern.MatchString(version) {
			s.t.Errorf("go list -m all shows %s, want one tagged version of all modules", m[0])
		}
	}
}

// runGo runs the go command, and returns its standard output.
func (s *session) runGo(args ...string) string {
	var stderr strings.Builder
	cmd := exec.Command(cmp.Or(s.releaseGo, "go"), args...)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, s.env, &stderr
	if s.releaseGo == "" { // debug information takes half of the time of a link
		cmd.Env = append(slices.Clip(s.env), "GOFLAGS="+os.Getenv("GOFLAGS")+" -ldflags=-s -gcflags=-dwarf=false")
	}
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// curl sends a request, and returns the body of the response. It supports the flags -X and -d.
func (s *session) curl(args []string) string {
	method := http.MethodGet
	var form []string
	for ; len(args) > 1; args = args[2:] {
		switch args[0] {
		case "-X":
			method = args[1]
		case "-d":
			method = http.MethodPost
			form = append(form, args[1])
		default:
			s.t.Fatalf("unknown flag of curl: %s", args[0])
		}
	}
	req, err := http.NewRequest(method, s.realAddrs(args[0]), strings.NewReader(strings.Join(form, "&")))
	must(s.t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	must(s.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(s.t, err)
	return string(body)
}

// startNode starts a program in the current terminal, and waits until it has logged each line
// of want. The words are the program's variables, followed by its path.
func (s *session) startNode(words []string, want string) {
	if s.nodes[s.terminal] != nil {
		s.t.Fatalf("terminal %s is busy", s.terminal)
	}
	log, err := os.Create(filepath.Join(s.t.TempDir(), "log"))
	must(s.t, err)
	defer log.Close()
	cmd := exec.Command(words[len(words)-1])
	cmd.Dir, cmd.Stderr = s.dir, log
	cmd.Env = slices.Concat(s.env, []string{
		"CLUSTERLUCK_HOST=127.0.0.1", "CLUSTERLUCK_PORT=0", "CLUSTERLUCK_HTTP=127.0.0.1:0",
	})
	nodeAddr, httpAddr := "127.0.0.1:7022", "127.0.0.1:7080"
	ownServer := "" // the address of the program's own HTTP server, if it has one
	for _, variable := range words[:len(words)-1] {
		switch name, value, _ := strings.Cut(variable, "="); name {
		case "CLUSTERLUCK_PORT":
			nodeAddr = "127.0.0.1:" + value
		case "CLUSTERLUCK_HTTP":
			httpAddr = value
		case "PORT":
			httpAddr, ownServer = "127.0.0.1:"+value, fmt.Sprint("127.0.0.1:", proc.ReservePort(s.t))
			cmd.Env = append(cmd.Env, "PORT="+strings.TrimPrefix(ownServer, "127.0.0.1:"))
		default:
			cmd.Env = append(cmd.Env, s.realAddrs(variable))
		}
	}
	must(s.t, cmd.Start())
	s.nodes[s.terminal] = cmd
	s.t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		// Such a program is an instance of a store. Only the crash of another one is a reason to warn.
		if ownServer != "" && !s.sawCrash[cmd] {
			text, err := os.ReadFile(log.Name())
			must(s.t, err)
			if warningPattern.Match(text) {
				s.t.Errorf("%s logged a warning:\n%s", words, text)
			}
		}
	})

	var got []byte
	logged := func() bool {
		got, err = os.ReadFile(log.Name())
		must(s.t, err)
		switch serving := servingPattern.FindSubmatch(got); {
		case ownServer != "" && accepts(ownServer):
			s.addrs[httpAddr] = ownServer
		case ownServer == "" && serving != nil:
			s.addrs[httpAddr], s.addrs[nodeAddr] = string(serving[1]), string(serving[2])
		default:
			return false
		}
		for line := range strings.Lines(s.realAddrs(want)) {
			if !strings.Contains(string(got), line) {
				return false
			}
		}
		return true
	}
	if !testenv.Eventually(time.Minute, logged) {
		s.t.Fatalf("%s logged:\n%swant these lines:\n%s", words, got, want)
	}
}

func accepts(addr string) bool {
	c, err := net.Dial("tcp", addr)
	return err == nil && c.Close() == nil
}

// stopNode signals the node in the current terminal, and waits until it exits.
func (s *session) stopNode(signal syscall.Signal) {
	cmd := s.nodes[s.terminal]
	if cmd == nil {
		s.t.Fatalf("no node runs in terminal %s", s.terminal)
	}
	delete(s.nodes, s.terminal)
	if signal != syscall.SIGINT {
		for _, other := range s.nodes {
			s.sawCrash[other] = true
		}
	}
	must(s.t, cmd.Process.Signal(signal))
	if err := cmd.Wait(); err != nil && signal == syscall.SIGINT {
		s.t.Fatalf("after Ctrl-C in terminal %s: %v", s.terminal, err)
	}
}

// realAddrs replaces the page's addresses in text with those that the nodes listen on.
func (s *session) realAddrs(text string) string {
	return addrPattern.ReplaceAllStringFunc(text, func(addr string) string {
		if s.addrs[addr] == "" {
			s.t.Fatalf("no node listens on %s", addr)
		}
		return s.addrs[addr]
	})
}
