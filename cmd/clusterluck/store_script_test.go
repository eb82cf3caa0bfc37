package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

// emptyStore returns a node that runs the store kv, which has no keys.
func emptyStore(t *testing.T) *membership.Cluster {
	a := node(t, "a")
	startStores(t, a)
	script(t, a, cli.ExitOK, "store create kv --copies 1")
	return a
}

func TestStoreExtendMovesADeadline(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := emptyStore(t)
		script(t, a, cli.ExitNotFound, "store extend kv session --ttl 1m", `store kv has no key "session"`)
		script(t, a, cli.ExitFailed, "store extend other session --ttl 1m", "no member runs a store")
		script(t, a, cli.ExitUsage, "store extend kv session", "--ttl 0s: want more than 0")

		script(t, a, cli.ExitOK, "store set kv session ada --ttl 2s\nstore extend kv session --ttl 1h")
		deadline := time.Now().Add(time.Hour).UTC().Format("2006-01-02T15:04")
		elapse(3 * time.Second)
		script(t, a, cli.ExitOK, "store get kv session -o ndjson", `{"value":"ada","deadline":"`+deadline)
	})
}

func TestStoreKeysPrintsKeysThatOtherCommandsTake(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := emptyStore(t)
		wantKeys := func(keys []string, end string, flags ...string) {
			t.Helper()
			out, _ := storeCommand(t, a, cli.ExitOK, "", append([]string{"keys", "kv"}, flags...)...)
			got := strings.Split(strings.TrimSuffix(out, end), end)
			if slices.Sort(got); !slices.Equal(got, keys) {
				t.Errorf("got %q, want %q", got, keys)
			}
		}
		keys := []string{" \t\x1b\xff", "-5", "a\u200cb", `corp\ada`}
		for _, key := range keys {
			storeCommand(t, a, cli.ExitOK, "", "set", "kv", "--", key, "-1")
		}
		wantKeys(keys, "\n")

		storeCommand(t, a, cli.ExitOK, "", "set", "kv", "two\nlines", "v")
		script(t, a, cli.ExitFailed, "store keys kv", "has a line break: use -0")
		wantKeys(append(keys, "two\nlines"), "\x00", "-0")
		script(t, a, cli.ExitUsage, "store keys kv -0 -o json", "want one")

		storeCommand(t, a, cli.ExitOK, "", "set", "kv", "nul\x00", "v")
		script(t, a, cli.ExitFailed, "store keys kv -0", "has a NUL byte: use -o ndjson")
	})
}

func TestOnlyAnAbsentKeyExitsWith5(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for _, line := range []string{"store get kv k", "store extend kv k --ttl 1s", "entity get cart k"} {
		wantSays(t, cli.ExitFailed, append(strings.Fields(line), "--cookie-file", missing), "missing")
	}
}

func TestDashGetsARemedy(t *testing.T) {
	for _, line := range []string{"store set kv offset -5", "store get kv --key", "store delete kv -Hx", "entity get cart -1"} {
		wantSays(t, cli.ExitUsage, strings.Fields(line), "put -- before it")
	}
}

func TestStoreImportChecksAndCounts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := emptyStore(t)
		export := func(second string) string {
			return `{"store_export":1}` + "\n" + `{"key":"a","values":[{"value":"1"}]}` + "\n" + second + "\n" + `{"total":2}`
		}
		_, stderr := storeCommand(t, a, cli.ExitUsage, export(`{"key_base64":"YQ==","values":[{"value":"2"}]}`), "import", "kv")
		if !strings.Contains(stderr, `line 3: key "a" is also on line 2`) {
			t.Errorf("got %q", stderr)
		}
		script(t, a, cli.ExitNotFound, "store get kv a")

		old := export(`{"key":"b","values":[{"value":"2","deadline":"1999-01-01T00:00:00Z"}]}`)
		wantImport := func(want string, flags ...string) {
			t.Helper()
			if got, _ := storeCommand(t, a, cli.ExitOK, old, append([]string{"import", "kv"}, flags...)...); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		wantImport("2 keys: 1 written, 0 kept, 1 expired")
		script(t, a, cli.ExitOK, "store set kv b newer")
		wantImport("2 keys: 0 written, 2 kept;")
		wantImport(`{"written":1,"kept":0,"expired":1}`, "--overwrite", "-o", "ndjson")
		script(t, a, cli.ExitNotFound, "store get kv b")
	})
}
