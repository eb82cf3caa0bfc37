package entity_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// fillStore commits the same encoded state for n keys.
func (b *bank) fillStore(n int, state string) {
	for i := range n {
		if _, err := b.store.Memory.Commit(b.t.Context(), entity.Commit{Kind: "account", Key: "\xff" + strconv.Itoa(i), State: []byte(state)}); err != nil {
			b.t.Fatal(err)
		}
	}
}

// slowPages is a hook that makes each page take far longer than a CallTimeout.
func slowPages(ctx context.Context, op storeOp, run func() error) error {
	if op.name == opScan || op.name == opPurge {
		_ = spend(ctx, time.Minute) // run reports the end of ctx
	}
	return run()
}

func TestScanWithoutAStoreOutlastsItsHosts(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const keys = 2500
		b.fillStore(keys, "\xa0")
		b.hosts["n1"].Close()
		b.restart("n2", b.store.link().around(slowPages))
		web := b.AddClient("web")
		b.WaitAgree()

		done := make(chan struct{})
		go func() {
			defer close(done)
			seen := make(map[string]bool)
			for item, err := range (entity.Kind[account]{Name: "account"}).Scan(t.Context(), web) {
				if err != nil || seen[item.Key] {
					t.Errorf("key %q: got error %v or a repetition", item.Key, err)
				}
				seen[item.Key] = true
			}
			if len(seen) != keys {
				t.Errorf("scanned %d keys, want %d", len(seen), keys)
			}
		}()
		elapse(90 * time.Second) // n2 is reading the second page
		b.Kill("n2")
		elapse(time.Second)
		b.start(b.Node("n1"))
		<-done
	})
}

func TestScanWithoutAStoreNamesTheObstacle(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.restart("n1", claimOnlyStore{b.store})
		for name, want := range map[string]error{"account": entity.ErrConfig, "other": entity.ErrNoHost} {
			var last error
			for _, last = range (entity.Kind[account]{Name: name}).Scan(t.Context(), b.Node("n1")) {
			}
			if !errors.Is(last, want) {
				t.Errorf("kind %s: got error %v, want %v", name, last, want)
			}
		}
	})
}

func (b *bank) firstAdmin() entity.Admin {
	return entity.Admin{Kernel: b.Node("n1").Kernel(), Node: "n1"}
}

func (b *bank) wantPurged(age time.Duration, want int) {
	b.t.Helper()
	if n, err := b.firstAdmin().Purge(b.t.Context(), "account", entity.PurgeOptions{OlderThan: age}); n != want || err != nil {
		b.t.Errorf("Purge with OlderThan %v = %d, %v, want %d", age, n, err, want)
	}
}

func (b *bank) deleteKey(key string) {
	b.t.Helper()
	if _, err := b.firstAdmin().Delete(b.t.Context(), "account", key); err != nil {
		b.t.Fatal(err)
	}
}

func TestPurgeRemovesOnlyOldDeletedKeys(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{Idle: 24 * time.Hour}, func(t *testing.T, b *bank) {
		const unused = 2100
		b.fillStore(unused, "")
		b.restart("n1", b.store.link().around(slowPages))
		for _, key := range []string{"live", "active", "recent"} {
			b.deposit(key, 5, 5)
		}
		depositOnce := func() {
			if _, err := deposit.CallWithID(t.Context(), b.Node("n1"), "requested", "id", 5); err != nil {
				t.Fatal(err)
			}
		}
		depositOnce()
		b.deleteKey("requested")
		b.deleteKey("active")
		b.wantBalance("active", 0) // its entity now holds the version of the row
		elapse(70 * time.Minute)
		b.deleteKey("recent")

		b.wantPurged(0, 0)
		b.wantPurged(time.Hour, unused+1)
		b.deposit("active", 1, 1)
		b.deposit("live", 1, 6)
		depositOnce()
		b.wantBalance("requested", 0)
	})
}

func TestUnsafePurgeIsRefused(t *testing.T) {
	wantRefusal := func(b *bank, why string, age time.Duration, want error) {
		if _, err := b.firstAdmin().Purge(b.t.Context(), "account", entity.PurgeOptions{OlderThan: age}); !errors.Is(err, want) {
			b.t.Errorf("%s: got error %v, want %v", why, err, want)
		}
	}

	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		wantRefusal(b, "a short age", time.Minute, transport.ErrBadRequest)
		b.restart("n1", claimOnlyStore{b.store})
		wantRefusal(b, "no Purger", 0, entity.ErrConfig)
		b.restart("n1", &translatingStore{Memory: b.store.Memory, kindPrefix: "tenant."})
		wantRefusal(b, "a wrapper", 0, entity.ErrConfig)
		b.restart("n1", nil)
		wantRefusal(b, "memory mode", 0, entity.ErrConfig)
	})

	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.kind.Handlers = nil
		b.kind.Init = func(context.Context, *entity.Entity[account]) error { return nil }
		b.restart("n2", b.store)
		wantRefusal(b, "one host without methods", 0, entity.ErrConfig)
	})
}
