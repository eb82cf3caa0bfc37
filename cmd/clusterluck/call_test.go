package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

type addition struct {
	N     int64  `cbor:"n"`
	Label string `cbor:"label"`
}

type total struct {
	Sum   int64          `cbor:"sum"`
	Parts map[int]string `cbor:"parts"`
	Raw   []byte         `cbor:"raw"`
}

// The command converts JSON requests to CBOR. Integers must stay integers, and replies may
// hold map keys and byte strings that JSON lacks.
func TestCallsReachServers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		cast := make(chan string, 1)
		server, err := genserver.Start(nodes[1].Kernel(), "sum", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, x addition) (total, error) {
				return total{x.N + 1, map[int]string{7: x.Label}, []byte{0xff}}, nil
			})
			genserver.Handle(s, "note", func(_ context.Context, _ genserver.From, text string) (struct{}, error) {
				cast <- text
				return struct{}{}, nil
			})
			genserver.Handle(s, "never", func(context.Context, genserver.From, any) (struct{}, error) { return struct{}{}, genserver.Later })
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Kill() // a graceful stop would wait for the reply to "never"
		a := to(nodes[0])
		out := wantSays(t, cli.ExitOK, append(a, "call", "sum@b", "add", `{"n": 9007199254740993, "label": "x"}`, "-o", "ndjson"))
		if want := `{"parts":{"7":"x"},"raw":"/w==","sum":9007199254740994}` + "\n"; out != want {
			t.Errorf("the answer is %s, want %s", out, want)
		}
		wantSays(t, cli.ExitOK, append(a, "cast", "sum@b", "note", `"hello"`))
		if got := <-cast; got != "hello" {
			t.Errorf("the cast delivered %q", got)
		}
		wantSays(t, cli.ExitOK, append(a, "servers", "b"), "sum", "gossip")
		wantSays(t, cli.ExitNotFound, append(a, "call", "sum", "add"), `no server "sum@a"`)
		wantSays(t, cli.ExitNotFound, append(a, "call", "sum@b", "subtract"), "no handler for the event")
		wantSays(t, cli.ExitNotFound, append(a, "call", "sum@c", "add"), `no member "c"`)
		wantSays(t, cli.ExitUsage, append(a, "call", "sum@b", "add", "{n: 1}"), "want JSON")
		wantSays(t, cli.ExitUsage, append(a, "call", "sum@b", "add", `"text"`), "could not be decoded")
		wantTimeout(t, append(a, "call", "sum@b", "never"), "request timed out")
	})
}

func TestWaitReturnsOnceMembersAreUp(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		a := to(nodes[0])
		wantSays(t, cli.ExitOK, append(a, "wait", "--nodes", "2", "--agree"), "2 members up, and they agree")
		wantTimeout(t, append(a, "wait", "--nodes", "3"), "2 members up, want 3")
		wantTimeout(t, []string{"-H", "127.0.0.1", "-p", "1", "-a", cookie, "wait"}, "connection refused")
		wantSays(t, cli.ExitRefused, append(a, "-a", transport.NewCookie(), "wait"), "cookie")

		var out strings.Builder
		e := &app.Env{
			Stdout: &out, Stderr: io.Discard, Network: loopback, Getenv: func(string) string { return "" },
			Args: append(a, "wait", "--nodes", "3", "--agree", "--timeout", "2m"),
		}
		late := make(chan int)
		go func() { late <- execute(t.Context(), e) }()
		node(t, "c", nodes[0].Addr())
		if code := <-late; code != cli.ExitOK || out.String() != "3 members up, and they agree\n" {
			t.Errorf("wait prints %q and exits %d", &out, code)
		}
	})
}
