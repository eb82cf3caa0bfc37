package entity_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// An errorTree is an error with the codes of its leaves, in order. A leaf without a code adds none.
type errorTree struct {
	err   error
	codes []string
}

// A codedByMethod is an application's error that does not depend on package genserver.
type codedByMethod string

func (e codedByMethod) Error() string { return "failed" }
func (e codedByMethod) Code() string  { return string(e) }

// An errorChain joins errors as some libraries do: only its As and Is methods reach the first one.
type errorChain []error

func (c errorChain) Error() string        { return fmt.Sprint([]error(c)) }
func (c errorChain) As(target any) bool   { return errors.As(c[0], target) }
func (c errorChain) Is(target error) bool { return errors.Is(c[0], target) }

func (c errorChain) Unwrap() error {
	if len(c) == 1 {
		return nil
	}
	return c[1:]
}

// errorLeaves returns a handler's own errors, and those of real requests from n1.
func errorLeaves(b *bank) []errorTree {
	own := []errorTree{
		{errors.New("plain"), nil},
		{errOverdrawn, []string{"overdrawn"}},
		{&genserver.Error{Code: "field", Text: "invalid field", Data: []byte("name")}, []string{"field"}},
		{codedByMethod("method"), []string{"method"}},
		{codedByMethod("no-server"), []string{"no-server"}},
		{transport.ErrOverload, []string{"overload"}},
		{transport.ErrStopped, []string{"stopped"}},
	}

	leaves := own
	for _, node := range b.Nodes() {
		serveErrors(b, node.Kernel(), "back", func(i int) error { return own[i].err })
		fail := func(server string, i int) error {
			_, err := genserver.Call[int](b.t.Context(), b.Node("n1").Kernel(), server+"@"+node.ID(), "fail", i)
			return err
		}
		leaves = append(leaves, errorTree{fail("missing", 0), []string{"nested"}})
		for i, leaf := range own {
			if len(leaf.codes) > 0 && transport.KnownCode(leaf.codes[0]) {
				leaf.codes = []string{"nested"}
			}
			leaves = append(leaves, errorTree{fail("back", i), leaf.codes})
		}
	}
	return leaves
}

// serveErrors starts a server whose event "fail" returns the result of errorOf.
func serveErrors(b *bank, k *transport.Kernel, name string, errorOf func(int) error) {
	s, err := genserver.Start(k, name, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "fail", func(_ context.Context, _ genserver.From, i int) (int, error) { return 0, errorOf(i) })
		return nil
	})
	b.succeed(err)
	b.t.Cleanup(func() { s.Stop(context.Background()) })
}

// drawErrorTree wraps and joins some of the leaves.
func drawErrorTree(r *rand.Rand, leaves []errorTree, depth int) errorTree {
	leaf := leaves[r.IntN(len(leaves))]
	if depth == 0 {
		return leaf
	}
	left, right := drawErrorTree(r, leaves, r.IntN(depth)), drawErrorTree(r, leaves, depth-1)
	both := append(append([]string(nil), left.codes...), right.codes...)
	switch r.IntN(4) {
	case 0:
		return errorTree{fmt.Errorf("wrapped: %w", right.err), right.codes}
	case 1:
		return errorTree{fmt.Errorf("%w: %w", left.err, right.err), both}
	case 2:
		return errorTree{errorChain{leaf.err}, leaf.codes}
	}
	return errorTree{errors.Join(left.err, right.err), both}
}

func TestCallersAgreeOnTheFirstCode(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		leaves, r := errorLeaves(b), rand.New(rand.NewPCG(1, 2))
		trees := make([]errorTree, testenv.Size(500, 20_000, 200_000))
		for i := range trees {
			trees[i] = drawErrorTree(r, leaves, r.IntN(4))
		}
		serveErrors(b, b.Node("n1").Kernel(), "front", func(i int) error { return trees[i].err })

		for i, tree := range trees {
			_, local := genserver.Call[int](t.Context(), b.Node("n1").Kernel(), "front@n1", "fail", i)
			_, remote := genserver.Call[int](t.Context(), b.Node("n2").Kernel(), "front@n1", "fail", i)
			_, method := b.run("a", func(context.Context, *accountTx) ([]byte, error) { return nil, tree.err })

			first := append(tree.codes, "")[0]
			for caller, err := range map[string]error{"local": local, "remote": remote, "method": method} {
				if err == nil || transport.NotDelivered(err) || entity.SafeToRetry(err) {
					t.Fatalf("%s: the handler has run, but its error seems safe to retry: %v", caller, err)
				}
				if first != "" && !errors.Is(err, &genserver.Error{Code: first}) {
					t.Fatalf("%s: got %q, want the code %q", caller, err, first)
				}
			}

			want := genserver.ErrorOf(tree.err)
			for _, err := range []error{remote, method} {
				got, _ := errors.AsType[*genserver.Error](err)
				if strings.TrimPrefix(got.Code, transport.CodeOfHandler) != first || got.Text != want.Text || !bytes.Equal(got.Data, want.Data) {
					t.Fatalf("got %#v, want the code %q and %#v", got, first, want)
				}
			}
		}
	})
}

func TestRetryAfterPostponesWhereverItIs(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		leaves, r := errorLeaves(b), rand.New(rand.NewPCG(3, 4))
		failures := make(map[string]error)
		for i := range testenv.Size(20, 200, 500) {
			before, after := drawErrorTree(r, leaves, r.IntN(3)).err, drawErrorTree(r, leaves, r.IntN(3)).err
			retry := fmt.Errorf("throttled: %w", entity.RetryAfter(time.Hour))
			forms := []error{errors.Join(before, retry, after), fmt.Errorf("%w: %w", before, retry), errorChain{before, retry}}
			failures[fmt.Sprint("key", i)] = forms[r.IntN(len(forms))]
		}
		hook := new(func(tx *accountTx) error { return failures[tx.Key()] })
		b.onDeposit.Store(hook)
		b.onAlarm.Store(hook)

		for key := range failures {
			b.flood("source", key, 1)
			b.remind(key, time.Millisecond)
		}
		elapse(10 * time.Second)
		rows, err := b.admin().Pending(t.Context(), "account", entity.MaxAdminRows)
		if err != nil || len(rows) != 2*len(failures) {
			t.Fatalf("got %d rows, want %d: %v", len(rows), 2*len(failures), err)
		}
		for _, row := range rows {
			if !row.Postponed {
				t.Errorf("got the status %q after the error %q", row.Status, failures[row.Key])
			}
		}

		failures["call"] = errors.Join(errOverdrawn, entity.RetryAfter(time.Hour))
		if _, err := deposit.Call(t.Context(), b.Node("n1"), "call", 1); !errors.Is(err, errOverdrawn) {
			t.Errorf("a caller got %v, want the first code", err)
		}
	})
}
