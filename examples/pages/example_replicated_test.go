package pages_test

import (
	"context"
	"log"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
)

func addItem(ctx context.Context, store *replicated.Store, key, item string) error {
	values, version, err := store.Get(ctx, key)
	if err != nil {
		return err
	}
	items := []string{item}
	for _, value := range values { // none if the key is absent, several after concurrent writes
		items = append(items, strings.Split(string(value), "\n")...)
	}
	slices.Sort(items)
	_, err = store.Put(ctx, key, version, []byte(strings.Join(slices.Compact(items), "\n")))
	return err
}

func TestCartSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3)
		if err := addItem(t.Context(), c.Store("n1"), "cart", "milk"); err != nil {
			t.Fatal(err)
		}
		c.Kill("n1")
		values, _, err := c.Store("n2").Get(t.Context(), "cart")
		if err != nil || len(values) != 1 || string(values[0]) != "milk" {
			t.Fatalf("got %q, %v", values, err)
		}
	})
}

func TestReadmeReplicatedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), replicatedtest.New(t, 3).Store("n1")
		if err := store.Set(ctx, "cart", []byte("milk")); err != nil { // two of three replicas have it on disk
			log.Fatal(err)
		}
		values, version, err := store.Get(ctx, "cart") // on any member; concurrent writes leave several values
		if err != nil || len(values) != 1 || version == "" {
			t.Fatalf("got %q, %v", values, err)
		}
	})
}
