package entity_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
)

// The state of the kind "user" in three releases.
type (
	oldUser  struct{ Visits int }
	openUser struct {
		entity.UnknownFields
		Visits int
	}
	newUser struct {
		Visits    int
		Marketing *bool `cbor:",omitzero"`
		Admin     bool
	}
)

// editUser is the only method of that kind, as the newest release calls it.
var editUser = entity.Method[newUser, newUser]{Kind: "user", Name: "edit"}

// hostUsers starts a release on a node. Its method applies edit, and returns the state.
func hostUsers[S any](b *bank, node string, store entity.Store, edit func(state *S, req S)) *entity.Host {
	b.t.Helper()
	h, err := entity.Start(b.t.Context(), b.Node(node), entity.Kind[S]{Name: "user", Store: store, Handlers: []entity.Handler[S]{
		entity.Handle(entity.Method[S, S](editUser), func(_ context.Context, tx *entity.Tx[S], req S) (S, error) {
			edit(tx.State, req)
			return *tx.State, nil
		}),
	}})
	if err != nil {
		b.t.Fatal(err)
	}
	return h
}

func TestRollbackKeepsAPointerToFalse(t *testing.T) {
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		ctx, node := t.Context(), b.Node("n1")
		edit := func(key string, req newUser, want error) newUser {
			t.Helper()
			user, err := editUser.Call(ctx, node, key, req)
			if !errors.Is(err, want) {
				t.Fatalf("edit of %s: got %v, want %v", key, err, want)
			}
			return user
		}
		current := hostUsers(b, "n1", b.kind.Store, func(state *newUser, req newUser) { *state = req })
		replaceBy := func(next *entity.Host) {
			elapse(time.Second)
			if err := current.Drain(b.within(time.Minute)); err != nil {
				t.Fatal(err)
			}
			current = next
		}

		// The newest release saves a pointer to false in three ways. Unlike nil, that is a value to
		// keep.
		optedOut := newUser{Marketing: new(false)}
		edit("called", optedOut, nil)
		edit("unset", newUser{Visits: 1}, nil)
		admin := entity.Admin{Kernel: node.Kernel(), Node: node.ID()}
		for key, state := range map[string]any{"set": optedOut, "imported": entity.JSON(`{"Marketing": false}`)} {
			if err := admin.Set(ctx, "user", key, state); err != nil {
				t.Fatal(err)
			}
		}
		keys := []string{"called", "set", "imported"}

		// A release without the field refuses each state and request that has it.
		replaceBy(hostUsers(b, "n2", b.kind.Store, func(state *oldUser, _ oldUser) { state.Visits++ }))
		edit("unset", newUser{}, nil)
		edit("unset", optedOut, transport.ErrBadRequest)
		for _, key := range keys {
			edit(key, newUser{}, entity.ErrBadState)
		}

		// A release with UnknownFields updates those states, and keeps the field.
		replaceBy(hostUsers(b, "n3", b.kind.Store, func(state *openUser, _ openUser) { state.Visits++ }))
		for _, key := range keys {
			edit(key, newUser{}, nil)
			elapse(3 * time.Minute) // the entity becomes dormant
			if user := edit(key, newUser{}, nil); user.Visits != 2 || user.Marketing == nil {
				t.Errorf("with UnknownFields, %s became %+v, want 2 visits and a value of Marketing", key, user)
			}
		}
	})
}

func TestUndeliverableMessagesAreCountedUntilTheyArrive(t *testing.T) {
	type renamedUser struct{ Logins int }
	type eitherUser struct{ Visits, Logins int }
	for name, store := range map[string]entity.Store{
		"memory": nil, "leases": storetest.NewMemory(), "claims": struct{ entity.TxStore }{storetest.NewMemory()},
	} {
		t.Run(name, func(t *testing.T) {
			// With memoryMode the fixture adds no store, so the hosts use that of the case.
			withBank(t, 1, memoryMode, entity.Kind[account]{Store: store}, func(t *testing.T, b *bank) {
				users := hostUsers(b, "n1", store, func(*renamedUser, renamedUser) {})
				wantCount := func(when string, want int) {
					t.Helper()
					if got := b.hosts["n1"].Stats().Undeliverable + users.Stats().Undeliverable; got != want {
						t.Fatalf("%s: got %d undeliverable messages, want %d", when, got, want)
					}
				}

				// Two messages cannot reach a handler: one has an unknown field, and one an unknown
				// method.
				_, err := b.run("sender", func(_ context.Context, tx *accountTx) ([]byte, error) {
					editUser.Send(tx, "ada", newUser{Visits: 7})
					entity.Method[int, int]{Kind: "account", Name: "retired"}.Send(tx, "gone", 1)
					deposit.Send(tx, "overdrawn", -1) // the failure of a handler does not count
					return nil, nil
				})
				if err != nil {
					t.Fatal(err)
				}
				for range 10 {
					elapse(17 * time.Second)
					wantCount("before the repair", 2)
				}

				// A release that knows the field receives the first.
				users.Close()
				users = hostUsers(b, "n1", store, func(state *eitherUser, req eitherUser) { state.Visits += req.Visits + req.Logins })
				elapse(5 * time.Minute)
				wantCount("after the repair", 1)
				if user, err := editUser.Call(t.Context(), b.Node("n1"), "ada", newUser{}); user.Visits != 7 {
					t.Errorf("got %+v, %v, want the 7 visits of the message", user, err)
				}

				// An operator drops the second.
				if name == "claims" { // that store cannot drop a message
					return
				}
				admin := entity.Admin{Kernel: b.Node("n1").Kernel(), Node: "n1"}
				if _, err := admin.DropMessages(t.Context(), "account", "gone"); err != nil {
					t.Fatal(err)
				}
				elapse(time.Minute)
				wantCount("after the drop", 0)
			})
		})
	}
}
