package service_test

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// askFirst connects to the first instance with the credentials of c, and requests its state.
func (f *fleet) askFirst(c transport.Config) error {
	c.ID, c.Network, c.Role = "tool", f.client, transport.RoleAdmin
	k, err := transport.Start(f.Context(), c)
	if err != nil {
		f.Error(err)
		return err
	}
	defer k.Close()
	id, err := k.Connect(f.Context(), f.live[0].Node().Addr())
	if err == nil {
		_, err = membership.Operator{Kernel: k, Node: id}.State(f.Context())
	}
	return err
}

func unregisteredKeys() *transport.Keys {
	_, private, _ := ed25519.GenerateKey(nil)
	return &transport.Keys{Private: private, Verify: func(context.Context, ed25519.PublicKey) error { return nil }}
}

func TestReplicasRefuseUnregisteredPeers(t *testing.T) {
	inFleet(t, func(f *fleet) {
		node, cookie := f.start(2)[0].Node(), transport.NewCookie()
		id, _ := transport.CookieID(cookie)
		if node.SetCookies(f.Context(), cookie) == nil || node.RotateCookie(f.Context(), id, membership.CookieUsed) == nil {
			f.Error("a replica took a cookie")
		}
		for _, down := range []bool{false, true} {
			setOutage(f.live, down)
			f.pass(10 * time.Second)
			for name, c := range map[string]transport.Config{"key": {Keys: unregisteredKeys()}, "cookie": {Cookie: cookie}, "insecure": {Insecure: true}} {
				if f.askFirst(c) == nil {
					f.Errorf("%s was admitted (database down: %v)", name, down)
				}
			}
		}
	})
}

func TestUnknownKeysCauseFewReads(t *testing.T) {
	inFleet(t, func(f *fleet) {
		db := f.start(1)[0].db
		f.pass(time.Second)
		db.rosterReads.Store(0)
		var all sync.WaitGroup
		for range 40 {
			all.Go(func() { f.askFirst(transport.Config{Keys: unregisteredKeys()}) })
			f.pass(25 * time.Millisecond)
		}
		all.Wait()
		if got := db.rosterReads.Load(); got < 4 || got > 7 {
			f.Errorf("40 unknown keys in a second caused %d reads, want about five and perhaps a beat", got)
		}
	})
}

func TestReadOnlyRoleCannotJoin(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first := f.start(1)[0]
		for _, client := range []bool{false, true} {
			r := f.next()
			r.config.Kinds, r.config.Node.Client, r.config.Node.ForgetAfter = nil, client, 0
			r.db.readOnly.Store(true)
			if err := r.start(); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(fmt.Sprint(err), "the database refuses") {
				f.Errorf("Start = %v, want the database's error", err)
			}
			if _, err := service.NewGuest(f.Context(), r.db); !errors.Is(err, entity.ErrStore) {
				f.Errorf("NewGuest = %v, want ErrStore", err)
			}
		}
		if got := first.Node().Kernel().Stats().LinksUp; got != 0 {
			f.Errorf("the replica has had %d links", got)
		}
	})
}

func TestCopyOfTheDatabaseCannotJoin(t *testing.T) {
	inFleet(t, func(f *fleet) {
		production := f.start(2)[0].Node()
		staging := f.newFleet("staging")
		staging.restore(f.record())
		copied := staging.start(2)[0].Node()
		guest, err := service.NewGuest(f.Context(), staging.db)
		f.must(err)
		for name, err := range map[string]error{
			"staging dials":    copied.Meet(f.Context(), production.Addr()),
			"production dials": production.Meet(f.Context(), copied.Addr()),
			"staging's guest":  f.askFirst(transport.Config{Keys: guest.Keys()}),
		} {
			if !errors.Is(err, transport.ErrTLS) {
				f.Errorf("%s: got %v, want ErrTLS", name, err)
			}
		}
		f.must(guest.Close())
		staging.settle(time.Minute)
		f.settle(0)
	})
}

func TestGuestKeyIsTemporary(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		inFleet(t, func(f *fleet) {
			f.start(2)
			db := &dbConn{Memory: f.db}
			guest, err := service.NewGuest(f.Context(), db)
			f.must(err)
			for range 2 {
				f.must(f.askFirst(transport.Config{Keys: guest.Keys()}))
				f.pass(time.Minute)
			}
			if got := guest.Replicas(); len(got) != 2 || fmt.Sprint(got[0].Kinds) != "[x]" {
				f.Errorf("Replicas = %+v", got)
			}
			db.down.Store(crashes)
			if guest.Close() != nil {
				f.pass(40 * time.Second)
			}
			f.pass(6 * time.Second)
			if err := f.askFirst(transport.Config{Keys: guest.Keys()}); !errors.Is(err, transport.ErrTLS) {
				f.Errorf("after the guest has ended (crash: %v): %v, want ErrTLS", crashes, err)
			}
		})
	}
}

func TestReplicaWithoutTheDatabaseAdmitsNewMembers(t *testing.T) {
	inFleet(t, func(f *fleet) {
		cutOff := f.start(3)[0]
		cutOff.db.down.Store(true)
		newcomer := f.start(1)[0].Node()
		f.pass(time.Minute)
		_, err := newcomer.Kernel().Ping(f.Context(), cutOff.Node().ID())
		f.must(err)
		f.wantMembers(4)
		f.servesAllKeys(newcomer)
	})
}

func TestRevokedWriterLosesItsKey(t *testing.T) {
	inFleet(t, func(f *fleet) {
		old := f.start(2)
		revoked := old[1]
		revoked.db.readOnly.Store(true)
		f.pass(6 * time.Minute)
		successor := f.start(1)[0].Node()
		f.stop(old[0])
		if err := revoked.Node().Meet(f.Context(), successor.Addr()); !errors.Is(err, transport.ErrTLS) {
			f.Errorf("the revoked replica meets a new one: got %v, want ErrTLS", err)
		}
		f.pass(time.Minute)
		if got := successor.State().Members; got != 1 {
			f.Errorf("the new replica has %d members, want only itself", got)
		}
		f.servesAllKeys(successor)

		revoked.db.readOnly.Store(false)
		f.settle(time.Minute)
	})
}

func TestReplicaThatCannotWriteForgetsDeletedKeys(t *testing.T) {
	inFleet(t, func(f *fleet) {
		db := f.start(1)[0].db
		guest, err := service.NewGuest(f.Context(), f.db)
		f.must(err)
		f.must(f.askFirst(transport.Config{Keys: guest.Keys()}))
		db.readOnly.Store(true)
		f.must(guest.Close())
		f.pass(6 * time.Second)
		if err := f.askFirst(transport.Config{Keys: guest.Keys()}); !errors.Is(err, transport.ErrTLS) {
			f.Errorf("got %v, want ErrTLS", err)
		}
	})
}

func TestAbortedHandshakeDoesNotFailOthers(t *testing.T) {
	inFleet(t, func(f *fleet) {
		verifier, err := service.NewGuest(f.Context(), &dbConn{Memory: f.db})
		f.must(err)
		defer verifier.Close()
		verify := func(ctx context.Context, k *transport.Keys) error {
			return verifier.Keys().Verify(ctx, k.Private.Public().(ed25519.PublicKey))
		}
		ctx, cancel := context.WithTimeout(f.Context(), 251*time.Millisecond) // ends during the second read
		defer cancel()
		verify(ctx, unregisteredKeys())
		go verify(ctx, unregisteredKeys())
		f.pass(time.Millisecond)

		newcomer, err := service.NewGuest(f.Context(), f.db)
		f.must(err)
		defer newcomer.Close()
		f.must(verify(f.Context(), newcomer.Keys()))
	})
}

func TestMetadataAdmitsNoKeyWhileTheDatabaseWorks(t *testing.T) {
	inFleet(t, func(f *fleet) {
		keys := unregisteredKeys()
		text := base64.RawStdEncoding.EncodeToString(keys.Private.Public().(ed25519.PublicKey))
		member := f.start(2)[1]
		f.must(member.Node().SetMetaKeys(f.Context(), map[string]string{membership.ReservedMetaPrefix + "key": text}))
		want := func(when string, want error) {
			f.pass(10 * time.Second)
			if err := f.askFirst(transport.Config{Keys: keys}); !errors.Is(err, want) {
				f.Errorf("%s: got %v, want %v", when, err, want)
			}
		}
		want("with the database", transport.ErrTLS)
		f.live[0].db.readOnly.Store(true)
		want("with a database that takes no writes", transport.ErrTLS)
		f.live[0].db.down.Store(true)
		want("during an outage", nil)
		f.stop(member)
		want("after the member has left", transport.ErrTLS)
	})
}

func TestClientOfACopyCannotCall(t *testing.T) {
	inFleet(t, func(f *fleet) {
		production := f.start(1)[0].Node()
		staging := f.newFleet("staging")
		staging.restore(f.record())
		staging.change = func(c *service.Config) { c.Kinds, c.Node.Client, c.Node.ForgetAfter = nil, true, 0 }
		_, err := add("x").Call(f.Context(), staging.start(1)[0].Node(), "k", 1)
		if links := production.Kernel().Stats().LinksUp; err == nil || links != 0 {
			f.Errorf("the call returned %v, and production has had %d links", err, links)
		}
	})
}

func TestGuestTellsRunningReplicasFromDeadOnes(t *testing.T) {
	inFleet(t, func(f *fleet) {
		replicas := f.start(2)
		guest, err := service.NewGuest(f.Context(), f.db)
		f.must(err)
		defer guest.Close()
		f.kill(replicas[0])
		if got, err := guest.Running(f.Context()); err != nil || len(got) != 1 || got[0] != replicas[1].Node().ID() {
			f.Errorf("Running = %q, %v, want only the survivor", got, err)
		}
	})
}
