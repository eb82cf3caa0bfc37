package main

import (
	"context"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestRewriteReportsWhenUpgradeCanBeDeleted(t *testing.T) {
	simulate(t, func(t *testing.T) {
		store := storetest.NewMemory()
		for key, state := range map[string]string{"current": "\x01", "old": "\x63tea", "bro\x1bken": "\x80"} { // 1, "tea" and []
			if _, err := store.Swap(t.Context(), "length", key, 0, []byte(state)); err != nil {
				t.Fatal(err)
			}
		}
		n := node(t, "a")
		_, err := entity.Start(t.Context(), n, entity.Kind[int]{
			Name: "length", Store: store,
			Init: func(context.Context, *entity.Entity[int]) error { return nil },
			Upgrade: func(_ string, decode func(any) error) (int, error) {
				var old string
				err := decode(&old)
				return len(old), err
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		script(t, n, cli.ExitDegraded, "entity rewrite length --batch 1", "3 keys: 1 upgraded, 1 failed", `key "bro\x1bken"`, "keep Kind.Upgrade")
		wantSays(t, cli.ExitOK, append(to(n), "entity", "delete", "length", "bro\x1bken"))
		script(t, n, cli.ExitOK, "entity rewrite length", "2 keys: 0 upgraded, 0 failed", "it can be deleted")
		script(t, n, cli.ExitOK, "entity rewrite length -o ndjson", `{"keys":2,"upgraded":0,"failed":0}`)
		script(t, n, cli.ExitUsage, "entity rewrite length --resume abc", "the token is damaged")
		script(t, n, cli.ExitUsage, "entity rewrite length --batch 0", "want 1 to 1000")
		script(t, n, cli.ExitNotFound, "entity rewrite width", "no host")
	})
}
