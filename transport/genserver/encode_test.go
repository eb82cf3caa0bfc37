package genserver_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

type panicsInText struct{ n int }

func (p panicsInText) MarshalText() ([]byte, error) { panic(p.n) }
func (p *panicsInText) UnmarshalText([]byte) error  { panic(p.n) }

// unsendable returns one value of each kind that the sender refuses.
func unsendable() map[string]any {
	cycle := []any{nil}
	cycle[0] = cycle
	return map[string]any{
		"cycle": cycle, "too long": make([]int, wire.ItemsMax+1), "binary string": "\xff",
		"no exported field": counter{1}, "panic": panicsInText{}, "changed by its marshaler": hexBytes{1},
	}
}

func TestTextMarshalerIsSent(t *testing.T) {
	everywhere(t, func(p *place) {
		p.start("s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "invert", func(_ context.Context, _ genserver.From, r big.Rat) (*big.Rat, error) {
				return new(big.Rat).Inv(&r), nil
			})
			return nil
		})
		got, err := call[*big.Rat](p, "s", "invert", big.NewRat(2, 3))
		if err != nil || got.String() != "3/2" {
			p.t.Errorf("got %v, %v, want 3/2", got, err)
		}
	})
}

func TestUnsendableRequestIsRefused(t *testing.T) {
	everywhere(t, func(p *place) {
		ctx, refs := context.Background(), []string{p.ref("s")}
		p.start("s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "do", func(_ context.Context, _ genserver.From, req any) (int, error) {
				p.t.Errorf("the handler got a %T", req)
				return 0, nil
			})
			genserver.Handle(s, "parse", func(context.Context, genserver.From, panicsInText) (int, error) { return 0, nil })
			return nil
		})
		_, err := call[int](p, "s", "parse", "text")
		want(p.t, err, transport.ErrBadRequest)
		for _, v := range unsendable() {
			_, err := call[int](p, "s", "do", v)
			want(p.t, err, transport.ErrBadRequest)
			_, err = genserver.CallReader[int](ctx, p.here, refs[0], "do", v, strings.NewReader("x"))
			want(p.t, err, transport.ErrBadRequest)
			for _, r := range genserver.MultiCall[int](ctx, p.here, refs, "do", v) {
				want(p.t, r.Err, transport.ErrBadRequest)
			}
			if p.here != p.there || p.here.EncodeLocal() { // otherwise a cast is converted only when it is handled
				want(p.t, cast(p, "s", "do", v), transport.ErrBadRequest)
				want(p.t, genserver.Abcast(ctx, p.here, refs, "do", v), transport.ErrBadRequest)
			}
		}
		if p.here != p.there {
			traced := genserver.WithTrace(ctx, map[string]string{"id": "\xff"})
			want(p.t, genserver.Cast(traced, p.here, refs[0], "do", 1), transport.ErrBadRequest)
		}
	})
}

func TestUnsendableReplyFailsOnlyTheCall(t *testing.T) {
	everywhere(t, func(p *place) {
		values := unsendable()
		p.start("s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "now", func(_ context.Context, _ genserver.From, name string) (any, error) {
				return values[name], nil
			})
			genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, name string) (any, error) {
				return genserver.Async(ctx, from, func(context.Context) (any, error) { return values[name], nil })
			})
			genserver.Handle(s, "timer", func(_ context.Context, _ genserver.From, name string) (any, error) {
				s.SendAfter(0, "now", values[name])
				return nil, nil
			})
			return nil
		})
		for name := range values {
			if _, err := call[any](p, "s", "timer", name); err != nil {
				p.t.Errorf("%s: the server is not running: %v", name, err)
			}
			settle()
			for _, event := range []string{"now", "async"} {
				_, err := call[any](p, "s", event, name)
				want(p.t, err, genserver.ErrBadReply)
			}
		}
	})
}

// lineWriter records each write of a log handler.
type lineWriter struct{ log[string] }

func (w *lineWriter) Write(b []byte) (int, error) {
	if strings.Contains(string(b), "omitted") {
		w.add(string(b))
	}
	return len(b), nil
}

func TestOmittedFieldsAreLoggedOncePerKernel(t *testing.T) {
	type account struct {
		Name string
		Hash string `json:"-"`
	}
	bubble(t, func(w *world) {
		var logs [2]lineWriter
		for i, id := range []string{"caller", "server"} {
			w.node(id, func(c *transport.Config) { c.Logger = slog.New(slog.NewTextHandler(&logs[i], nil)) })
		}
		w.know("caller", "server")
		p := &place{w, w.nodes["caller"], w.nodes["server"]}
		p.start("s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "list", func(_ context.Context, _ genserver.From, a account) ([]account, error) {
				return []account{a}, nil
			})
			return nil
		})
		for range 3 {
			if _, err := call[[]account](p, "s", "list", account{"ada", "x"}); err != nil {
				w.t.Fatal(err)
			}
		}
		for i := range logs {
			if lines := logs[i].list(); len(lines) != 1 || !strings.Contains(lines[0], "Hash") {
				w.t.Errorf("kernel %d logged %q, want one warning that names Hash", i, lines)
			}
		}
	})
}

// A serial has a marshaler and no unmarshaler.
type serial struct{ N byte }

func (s serial) MarshalBinary() ([]byte, error) { return []byte{s.N}, nil }

// hexBytes would decode as its hexadecimal digits.
type hexBytes []byte

func (h hexBytes) MarshalBinary() ([]byte, error) { return hex.AppendEncode(nil, h), nil }

func TestValueThatDoesNotDecodeIntoItsOwnType(t *testing.T) {
	type abstract struct {
		Wait fmt.Stringer
		ID   serial
	}
	type concrete struct {
		Wait time.Duration
		ID   []byte
	}
	v := abstract{time.Second, serial{7}}
	everywhere(t, func(p *place) {
		p.start("s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "same", func(context.Context, genserver.From, abstract) (int, error) { return 0, nil })
			genserver.Handle(s, "other", func(_ context.Context, _ genserver.From, c concrete) (abstract, error) {
				return abstract{c.Wait, serial{c.ID[0]}}, nil
			})
			return nil
		})
		if got, err := call[concrete](p, "s", "other", v); err != nil || got.Wait != time.Second || string(got.ID) != "\x07" {
			p.t.Errorf("with other types at the receivers: got %v, %v", got, err)
		}
		if p.here == p.there && !p.here.EncodeLocal() {
			return
		}
		_, err := call[int](p, "s", "same", v)
		want(p.t, err, transport.ErrBadRequest)
		if !transport.NotDelivered(err) {
			p.t.Errorf("NotDelivered(%v) = false", err)
		}
		_, err = call[abstract](p, "s", "other", v)
		want(p.t, err, genserver.ErrBadReply)
		want(p.t, cast(p, "s", "same", v), transport.ErrBadRequest)
		want(p.t, genserver.Abcast(context.Background(), p.here, []string{p.ref("s")}, "same", v), transport.ErrBadRequest)
	})
}

func TestSenderReportsThatItCouldNotEncode(t *testing.T) {
	everywhere(t, func(p *place) {
		if p.here == p.there && !p.here.EncodeLocal() {
			return
		}
		p.start("echo", serveEcho)
		_, err := call[int](p, "echo", "echo", make(chan int))
		want(p.t, err, transport.ErrBadRequest)
		if text := err.Error(); !strings.Contains(text, "request could not be encoded") || strings.Contains(text, "decoded") {
			p.t.Errorf("the error is %q", text)
		}
	})
}
