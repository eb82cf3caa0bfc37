package entity_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func (b *bank) storedMeta(key string) []byte {
	b.t.Helper()
	r, err := b.store.Memory.Fetch(b.t.Context(), "account", key)
	if err != nil {
		b.t.Fatal(err)
	}
	return r.Meta
}

func TestDeletedKeyLosesTheRepliesInItsReceipts(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const secret = "the door code is 0000"
	for name, disturb := range map[string]func(*bank){
		"active":  func(b *bank) { go watchBalance(b, b.keyOf("n2")) },
		"dormant": func(*bank) {},
		"crashed": func(b *bank) { b.Node("n2").Kernel().Abort() },
	} {
		for _, hasAlarms := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s,alarms=%t", name, hasAlarms), func(t *testing.T) {
				withBank(t, 2, storeMode, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
					// The alarm is the last of the standard handlers.
					if !hasAlarms {
						b.kind.Handlers = b.kind.Handlers[:len(b.kind.Handlers)-1]
						for _, node := range b.Nodes() {
							b.hosts[node.ID()].Close()
							b.start(node)
						}
						elapse(time.Second)
					}

					// The call that deletes the key returns a secret, which its receipt keeps.
					key := b.keyOf("n2")
					b.deposit(key, 1, 1)
					_, err := b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) {
						tx.Delete()
						return []byte(secret), nil
					})
					if err != nil || !bytes.Contains(b.storedMeta(key), []byte(secret)) {
						t.Fatalf("the deletion has no receipt; its error is %v", err)
					}

					// The host must erase it without any further call.
					disturb(b)
					elapse(3 * time.Minute)
					if meta := b.storedMeta(key); bytes.Contains(meta, []byte(secret)) {
						t.Errorf("three minutes after the deletion, the metadata is %q", meta)
					}

					// After that, the key causes no more work.
					commits := b.store.commits.Load()
					elapse(testenv.Size(5*time.Minute, time.Hour, time.Hour))
					if s := b.hosts["n1"].Stats(); b.store.commits.Load() != commits || s.LateAlarms != 0 {
						t.Errorf("%d further commits, and %d late alarms, want none", b.store.commits.Load()-commits, s.LateAlarms)
					}
				})
			})
		}
	}
}

func watchBalance(b *bank, key string) {
	for range balance.Watch(b.t.Context(), b.Node("n1"), key, struct{}{}) {
	}
}

func TestLargeReplyIsNotWrittenAgainOnceItHasArrived(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		_, err := b.run("k", func(_ context.Context, tx *accountTx) ([]byte, error) {
			tx.State.Balance++
			return make([]byte, 200<<10), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		elapse(time.Second)
		if _, err := deposit.Call(t.Context(), b.Node("n2"), "k", 1); err != nil { // from another client
			t.Fatal(err)
		}
		if n := len(b.storedMeta("k")); n > 1<<10 {
			t.Errorf("a small update wrote %d bytes of metadata", n)
		}
	})
}
