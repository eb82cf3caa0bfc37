//go:build browser && unix

// The test of examples/rooms is here, so that the module of the examples needs no browser driver.

package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

const roomLines = `[...document.querySelectorAll('li')].map(li => li.textContent)`

// Two browsers on different instances keep posting while each instance is replaced, and then killed.
func TestBrowserRoomsShowEveryLineOnceAndInOrder(t *testing.T) {
	program := buildExample(t, "rooms")
	for _, network := range []bool{true, false} {
		t.Run(fmt.Sprint("network=", network), func(t *testing.T) {
			dir := t.TempDir()
			start := func() *exampleReplica { return startExample(t, program, dir, network) }
			users := []*roomUser{newRoomUser(t, "a", start()), newRoomUser(t, "b", start())}
			converse := func(step string) {
				t.Helper()
				begin := time.Now()
				for _, writer := range users {
					next := fmt.Sprintf("%s %d ", writer.name, evaluate[int](writer.tab, `typed.length`)+3)
					for _, reader := range users {
						reader.until(fmt.Sprintf(`%s.some(line => line.startsWith(%q))`, roomLines, next), time.Minute)
					}
				}
				t.Logf("both browsers show new lines %v after %s", time.Since(begin).Round(time.Second), step)
			}
			converse("the start")

			for _, u := range users {
				old := u.replica.Swap(start())
				old.Signal(t, syscall.SIGTERM)
				if err := old.Wait(); err != nil {
					t.Errorf("a replica with an open stream ended with %v", err)
				}
				converse("a replacement")
			}

			// The second kill comes before any replacement, so one of the two hits the room's owner.
			users[0].replica.Load().Kill()
			testenv.Await(t, time.Minute, "a refused stream", users[0].refused.Load)
			users[0].replica.Store(users[1].replica.Load())
			converse("a kill")
			users[1].replica.Load().Kill()
			for _, u := range users {
				u.replica.Store(start())
				u.loseReply.Store(true)
			}
			converse("a kill of the last replica")

			checkRoom(t, users)
		})
	}
}

// checkRoom stops the typing, and compares the lines that the users typed with those that they see.
func checkRoom(t *testing.T, users []*roomUser) {
	typed, total := make(map[string][]string), 0
	for _, u := range users {
		typed[u.name] = evaluate[[]string](u.tab, `clearInterval(typing), typed`)
		total += len(typed[u.name])
	}
	shown := func(b *tab) []string {
		b.until(fmt.Sprintf(`%s.length >= %d`, roomLines, total), time.Minute)
		if evaluate[bool](b, `document.querySelector('li *') !== null || 'injected' in window`) {
			t.Error("the markup in a line was interpreted")
		}
		return evaluate[[]string](b, roomLines)
	}
	lines := shown(users[0].tab)
	t.Logf("%d lines", len(lines))
	for name, want := range typed {
		got := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, name) })
		if !slices.Equal(got, want) {
			t.Errorf("the lines of %s are %.6q, want %.6q", name, got, want)
		}
	}
	if got := shown(users[1].tab); !slices.Equal(got, lines) {
		t.Errorf("one browser shows %.6q, and the other %.6q", lines, got)
	}

	late := open(t, users[0].ctx, users[0].page+"?page=0", "dark", 375)
	if got := shown(late); !slices.Equal(got, lines) {
		t.Errorf("the history is %.6q, want %.6q", got, lines)
	}
	late.quiet()

	latest := open(t, users[0].ctx, users[0].page, "dark", 375)
	latest.until(`document.querySelector('#earlier') && document.activeElement.matches('input')`, time.Minute)
	latest.press("bye\r")
	users[1].until(roomLines+`.at(-1) === 'bye'`, time.Minute)
	latest.readable("room")
}

// buildExample returns the path of an example's program.
func buildExample(t *testing.T, name string) string {
	program := filepath.Join(t.TempDir(), name)
	if out, err := exec.Command("go", "build", "-C", "../../examples/"+name, "-buildvcs=false", "-ldflags=-s -w", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// An exampleReplica is a process of such a program.
type exampleReplica struct {
	*proc.Process
	url *url.URL
}

func startExample(t *testing.T, program, dir string, network bool) *exampleReplica {
	cmd := exec.Command(program, "-http", "127.0.0.1:0")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CLUSTERLUCK_PORT=0", fmt.Sprint("CLUSTERLUCK_NO_NETWORK=", !network))
	p := proc.New(t, cmd)
	return &exampleReplica{p, &url.URL{Scheme: "http", Host: p.Match(t, `serving .*http=(\S+) `)[1]}}
}

// A roomUser is a browser that keeps posting lines, through a load balancer of its own.
type roomUser struct {
	*tab
	name, page string
	replica    atomic.Pointer[exampleReplica] // gets the new requests
	loseReply  atomic.Bool                    // makes the next committed post fail
	refused    atomic.Bool                    // a stream got the status 502
}

func newRoomUser(t *testing.T, name string, replica *exampleReplica) *roomUser {
	u := &roomUser{name: name}
	u.replica.Store(replica)
	balancer := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(u.replica.Load().url) },
		ModifyResponse: func(r *http.Response) error {
			committed := r.Request.Method == http.MethodPost && r.StatusCode == http.StatusOK
			if committed && u.loseReply.Swap(false) {
				return errors.New("the reply is lost")
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, _ error) {
			if r.Method == http.MethodGet {
				u.refused.Store(true)
			}
			w.WriteHeader(http.StatusBadGateway)
		},
	})
	t.Cleanup(balancer.Close)

	u.page = balancer.URL + "/rooms/general/"
	u.tab = open(t, browser(t), u.page, "light", 800)
	// The lines are long, so that the room closes a page every few seconds. Each user has at most
	// 8 lines in flight, so that a slow machine builds no backlog.
	evaluate[bool](u.tab, fmt.Sprintf(`window.typed = [], window.typing = setInterval(() => {
		if (typed.length - %[2]s.filter(line => line.startsWith(%[1]q)).length >= 8) return;
		const line = (%[1]q + ' ' + typed.length + ' <img src=x onerror="injected=1"> &amp; </li>').padEnd(500, ' word');
		typed.push(line);
		document.querySelector('input').value = line;
		document.querySelector('button').click();
	}, 300), true`, name, roomLines))
	return u
}
