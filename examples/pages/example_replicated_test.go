package pages_test

import (
	"context"
	"errors"
	"log"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/membership/service"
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

func runFrontEnd(ctx context.Context, routes func(*replicated.Store) http.Handler) error {
	config, err := service.FromEnv()
	if err != nil {
		return err
	}
	config.Node.Client, config.Node.Addr = true, ""
	config.Handler = func(node *membership.Cluster) http.Handler {
		return routes(replicated.NewClient(node, "kv"))
	}
	return service.Run(ctx, config)
}

func renew(ctx context.Context, store *replicated.Store, session string) (found bool, _ error) {
	return store.Extend(ctx, session, time.Now().Add(30*time.Minute))
}

func TestFrontEndRenewsASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3)
		ctx, store := t.Context(), replicated.NewClient(c.AddClient("web"), replicatedtest.ServerName)
		if err := store.SetUntil(ctx, "session", []byte("ada"), time.Now().Add(2*time.Second)); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if found, err := renew(ctx, store, "session"); !found || err != nil {
				t.Fatalf("got %v, %v", found, err)
			}
			<-time.After(3 * time.Second)
		}
		if found, err := renew(ctx, store, "other"); found || err != nil {
			t.Fatalf("got %v, %v for an absent session", found, err)
		}
	})
}

func TestFrontEndNeedsASeed(t *testing.T) {
	testenv.NewHome(t).Use(t)
	if err := runFrontEnd(t.Context(), nil); !errors.Is(err, membership.ErrConfig) {
		t.Errorf("got %v, want ErrConfig", err)
	}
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
		values, version, err := store.Get(ctx, "cart") // on any member or client; concurrent writes leave several values
		if err != nil || len(values) != 1 || version == "" {
			t.Fatalf("got %q, %v", values, err)
		}
	})
}
