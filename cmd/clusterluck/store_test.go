package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/transport"
)

// storeCommand runs a subcommand of store, checks its exit code, and returns its output.
func storeCommand(t *testing.T, n *membership.Cluster, code int, stdin string, args ...string) (stdout, stderr string) {
	t.Helper()
	stdout, stderr, got := command(t, stdin, slices.Concat(to(n), []string{"store"}, args)...)
	if got != code {
		t.Fatalf("store %q exits %d, want %d:\n%.500s%s", args, got, code, stdout, stderr)
	}
	return stdout, stderr
}

// addSiblings gives an absent key several values.
func addSiblings(t *testing.T, s testStore, key string, values ...string) {
	t.Helper()
	_, absent, err := s.Get(t.Context(), key)
	for _, value := range values {
		if err == nil {
			_, err = s.Put(t.Context(), key, absent, []byte(value))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestStoreReadsAndWritesKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		stores, a := startStores(t, nodes...), nodes[0]
		script(t, a, cli.ExitDegraded, "store get kv cart", "store is unavailable")
		script(t, a, cli.ExitOK, "store create kv", "created store kv, with 3 copies of each key")
		script(t, a, cli.ExitOK, "store create kv\nstore create kv -o json", "store kv already exists", `"created": false`)
		script(t, a, cli.ExitNotFound, "store get kv cart", `store kv has no key "cart"`)
		script(t, a, cli.ExitFailed, "store get carts cart", `no member runs a store named "carts"; the members run kv`)

		const binary = "\x00\xff\x1b[2J\r\n"
		storeCommand(t, a, cli.ExitOK, binary, "set", "kv", "a\nb", "-")
		if got, _ := storeCommand(t, nodes[1], cli.ExitOK, "", "get", "kv", "a\nb"); got != binary {
			t.Errorf("got %q, want %q", got, binary)
		}
		script(t, a, cli.ExitOK, "store keys kv -o json", `[{"key":"a\nb"} ]`)
		storeCommand(t, a, cli.ExitOK, "", "delete", "kv", "a\nb")
		script(t, a, cli.ExitOK, "store keys kv -o json\nstore delete kv absent", "[]")

		script(t, a, cli.ExitOK, "store set kv session ada --ttl 2s -o json\nstore get kv session", `"deadline": `, "ada")
		elapse(3 * time.Second)
		script(t, a, cli.ExitNotFound, "store get kv session")

		addSiblings(t, stores[0], "cart", "milk", "tea")
		script(t, a, cli.ExitDegraded, "store get kv cart", "milk", `key "cart" has 2 values`)
		script(t, a, cli.ExitOK, "store get kv cart -o ndjson", `{"store":"kv","key":"cart","values":[{"value":"milk"},{"value":"tea"}]}`)

		script(t, a, cli.ExitUsage, "store set kv k v --ttl 0", "want more than 0")
		script(t, a, cli.ExitUsage, "store set kv k -", "give the value as an argument")
		script(t, a, cli.ExitUsage, "store get kv "+strings.Repeat("k", replicated.MaxKeyLen+1), "limit exceeded")
		storeCommand(t, a, cli.ExitUsage, strings.Repeat("x", replicated.MaxSize+1), "set", "kv", "k", "-")
		script(t, a, cli.ExitUsage, "store create kv --copies 2", "got 2 copies")
		script(t, a, cli.ExitUsage, "store copies kv three", "want a number")
		script(t, a, cli.ExitUsage, "store copies kv 9", "got 9 copies")
		script(t, a, cli.ExitOK, "store copies kv 1\nwait --settled\nstatus", "will keep 1 copy", "replicas 1,")

		if got, _, _ := command(t, "", slices.Concat([]string{"__complete", "store", "get"}, to(a), []string{""})...); !strings.HasPrefix(got, "kv\n") {
			t.Errorf("got the completions %q", got)
		}
	})
}

func TestStoreCreateWaitsForTheMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b, c := node(t, "a"), node(t, "b"), node(t, "c")
		startStores(t, a, b, c)
		script(t, a, cli.ExitDegraded, "store create kv --timeout 3s", "gave up after 3s")
		time.AfterFunc(10*time.Second, func() {
			_ = b.Meet(context.Background(), a.Addr()) // the command would fail
			_ = c.Meet(context.Background(), a.Addr())
		})
		script(t, a, cli.ExitOK, "store create kv", "waiting: ", "created store kv")
	})
}

func TestStoreRefusesAnObserver(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 1, "a", "b")
		observer := append(to(nodes[0])[:5], testenv.Must(transport.DeriveCookie(cookie, transport.RoleObserver)))
		for _, line := range []string{
			"get kv 1", "get kv 1 -o json", "extend kv 1 --ttl 1h", "keys kv", "export kv", "set kv 1 y", "delete kv 1", "create kv", "copies kv 1",
			"import kv internal/command/store/testdata/export-v1.ndjson",
		} {
			stdout, stderr, code := command(t, "", slices.Concat(observer, []string{"store"}, strings.Fields(line))...)
			if code != cli.ExitRefused || stdout != "" {
				t.Errorf("%s exits %d:\n%s%s", line, code, stdout, stderr)
			}
		}
	})
}

func TestStoreExportRestoresOntoAnotherCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 3, "a", "b", "c")
		addSiblings(t, stores[0], "cart\xff", "milk", "\xff", "")
		script(t, nodes[0], cli.ExitOK, "store set kv session ada --ttl 1h")
		kill(t, nodes[2], nodes[0])
		backup, _ := storeCommand(t, nodes[0], cli.ExitOK, "", "export", "kv")
		file := filepath.Join(t.TempDir(), "kv.ndjson")
		if err := os.WriteFile(file, []byte(backup), 0o600); err != nil {
			t.Fatal(err)
		}

		other := node(t, "x")
		startStores(t, other)
		script(t, other, cli.ExitOK, "store create kv --copies 1")
		wantImport := func(stdin, want string, args ...string) {
			t.Helper()
			if got, _ := storeCommand(t, other, cli.ExitOK, stdin, append([]string{"import", "kv"}, args...)...); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		// Even in a pipe, a fault at the end precedes the first write.
		_, stderr := storeCommand(t, other, cli.ExitUsage, backup[:len(backup)-15], "import", "kv")
		empty, _ := storeCommand(t, other, cli.ExitOK, "", "export", "kv")
		if !strings.Contains(stderr, "truncated: line 23") || strings.Count(empty, "\n") != 2 {
			t.Errorf("got %q, and the keys %s", stderr, empty)
		}
		wantImport(empty, "0 keys: 0 written")

		script(t, other, cli.ExitOK, "store set kv 1 newer")
		wantImport(backup, "22 keys: 21 written, 1 kept")
		wantImport("", "22 keys: 0 written, 22 kept", file)
		script(t, other, cli.ExitOK, "store get kv 1", "newer")
		wantImport("", `{"written":22,"kept":0,"expired":0}`, file, "--overwrite", "-o", "ndjson")
		if restored, _ := storeCommand(t, other, cli.ExitOK, "", "export", "kv"); restored != backup {
			t.Errorf("got\n%s\nwant\n%s", restored, backup)
		}

		kill(t, nodes[1], nodes[0])
		if partial, _ := storeCommand(t, nodes[0], cli.ExitDegraded, "", "export", "kv"); strings.Contains(partial, `"total"`) {
			t.Errorf("a failed export looks complete: %s", partial)
		}
		_, stderr = storeCommand(t, nodes[0], cli.ExitDegraded, backup, "import", "kv")
		if !strings.Contains(stderr, "can be run again") {
			t.Errorf("got %q, want the advice to run it again", stderr)
		}

		// The import has written nothing, so deleting or overwriting the key would lose its current values.
		if strings.Contains(stderr, "delete") || strings.Contains(stderr, "--overwrite") {
			t.Errorf("the advice can lose data: %s", stderr)
		}
	})
}

func TestServeRefusesAStoreThatItCannotKeep(t *testing.T) {
	dir := t.TempDir()
	for want, args := range map[string][]string{
		"--store needs --data-dir": {"--store", "kv"},
		`--store "": want one`:     {"--store", "", "--data-dir", dir},
		`--store "a,b": want one`:  {"--store", "a,b", "--data-dir", dir},
		"has a server of that":     {"--store", "gossip", "--data-dir", dir},
	} {
		wantSays(t, cli.ExitUsage, append([]string{"serve", "--port", "0", "--http", "off"}, args...), want)
	}
}

func TestStoreIsReachedThroughAMemberWithoutIt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 1, "a", "b")
		front := node(t, "front", nodes[0].Addr())
		converge(t, append(nodes, front), 3)
		script(t, front, cli.ExitOK, "store set kv cart milk\nstore get kv cart", "milk")

		store := replicated.NewClient(front, "kv")
		for i := range 20 {
			if values, _, err := store.Get(t.Context(), fmt.Sprint(i)); err != nil || len(values) != 1 {
				t.Errorf("key %d: got %q and %v", i, values, err)
			}
		}
	})
}

func TestStoreAcceptLossAsksFirst(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 3, "a", "b", "c")
		a := nodes[0]
		script(t, a, cli.ExitOK, "store accept-loss kv -o json", `"accepted": false`)

		for _, i := range []int{1, 2} {
			stores[i].stop()
			startStores(t, nodes[i])
		}
		elapse(5 * time.Second)
		script(t, a, cli.ExitUsage, "store accept-loss kv", "%", "add --yes")
		script(t, a, cli.ExitDegraded, "store get kv 1")
		script(t, a, cli.ExitOK, "store accept-loss kv --yes -o json\nwait --settled\nstore get kv 1", `"accepted": true`)
	})
}

func TestStoreAcceptLossReportsItsSuccess(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 3, "a", "b", "c")
		for _, i := range []int{1, 2} {
			stores[i].stop()
			startStores(t, nodes[i])
		}
		elapse(5 * time.Second)
		script(t, nodes[0], cli.ExitOK, "store accept-loss kv --yes", "accepted the loss in store kv: 100%")
	})
}
