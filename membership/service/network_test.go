package service_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// active returns the number of an instance's active entities.
func (r *replica) active() (n int) {
	for _, kind := range r.Node().Entities() {
		n += kind.Active
	}
	return n
}

func (f *fleet) wantAdvice(warning string) {
	f.Helper()
	for line := range strings.Lines(f.warnings()) {
		if !strings.Contains(line, warning) {
			continue
		}
		for _, setting := range []string{"CLUSTERLUCK_HOST to a subnet", "CLUSTERLUCK_ADVERTISE", "CLUSTERLUCK_NO_NETWORK"} {
			if !strings.Contains(line, setting) {
				f.Errorf("the warning does not name %s: %s", setting, line)
			}
		}
		return
	}
	f.Errorf("no warning says %q:\n%s", warning, f.warnings())
}

func TestOnlyUndeclaredSeparationIsReported(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.network.Cut(transporttest.Any, transporttest.Any)
		ordinary := f.startWith("x")
		var declared *replica
		f.within(time.Second, func() {
			declared = f.launch(func(c *service.Config) { c.NoNetwork, c.Kinds = true, nil })
		})
		f.pass(time.Minute)
		for _, r := range f.live {
			if got := r.Node().State().UnreachableReplicas; got != "" || len(r.Node().Separated()) != 1 {
				f.Errorf("%s reports %q as unreachable, and is separated from %v", r.host, got, r.Node().Separated())
			}
		}
		if got := f.warnings(); got != "" {
			f.Error(got)
		}

		undeclared := f.startWith("x").Node()
		f.pass(time.Minute)
		f.wantAdvice("cannot be reached")
		if got := f.warnings(); !strings.Contains(got, " err=") {
			f.Errorf("no warning has the error of a dial:\n%s", got)
		}
		if got, want := ordinary.Node().State().UnreachableReplicas, undeclared.ID()+"@"+undeclared.Addr(); got != want {
			f.Errorf("the unreachable replicas are %q, want %q", got, want)
		}
		guest, err := service.NewGuest(f.Context(), f.db)
		f.must(err)
		defer guest.Close()
		if got := guest.NoNetwork(); len(got) != 1 || got[0] != declared.Node().ID() {
			f.Errorf("NoNetwork = %q, want only %s", got, declared.Node().ID())
		}
	})
}

func TestNoNetworkFromTheEnvironment(t *testing.T) {
	t.Setenv("CLUSTERLUCK_NO_NETWORK", "true")
	inFleet(t, func(f *fleet) {
		f.start(2)
		f.pass(time.Minute)
		f.wantMembers(1) // although they could connect
		f.serves()
		if got := f.record().NoNetwork(); len(got) != 2 {
			f.Errorf("the record has the setting for %q, want both replicas", got)
		}
	})

	t.Setenv("CLUSTERLUCK_NO_NETWORK", "perhaps")
	_, parseErr := service.FromEnvWithStore(opened(storetest.NewMemory()))
	inFleet(t, func(f *fleet) {
		for _, err := range []error{parseErr, f.next().start()} {
			if !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), "CLUSTERLUCK_NO_NETWORK") {
				f.Errorf("got %v, want ErrConfig with the variable's name", err)
			}
		}
	})
}

// Two undialable instances cannot connect to each other, and a client can connect to neither.
func TestUndialableReplicasFailNoCall(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		dialable, undialable []string // their kinds
	}{
		{"same kinds", []string{"x"}, []string{"x"}},
		{"some of the kinds", []string{"x", "y"}, []string{"x"}},
		{"a kind of their own", []string{"x"}, []string{"y"}},
		{"a shared kind and their own", []string{"x"}, []string{"x", "y"}},
		{"no kind", []string{"x"}, nil},
	} {
		for undialables := 1; undialables <= 2; undialables++ {
			t.Run(fmt.Sprint(tt.name, "/", undialables), func(t *testing.T) {
				inFleet(t, func(f *fleet) {
					first := f.startWith(tt.dialable...)
					for range undialables {
						f.within(5*time.Second, func() { f.startUndialable(tt.undialable...) })
					}
					client := f.startClient()
					serveAll := func() {
						for _, kind := range tt.dialable {
							f.servesKind(client.Node(), kind)
						}
						for _, r := range f.live {
							for _, kind := range append(tt.dialable, tt.undialable...) {
								f.servesKind(r.Node(), kind)
							}
						}
					}
					f.within(5*time.Second, serveAll)
					f.pass(time.Minute)
					f.within(5*time.Second, serveAll)
					f.wantAdvice("this replica cannot be dialed")

					f.within(5*time.Second, func() { f.startWith(tt.dialable...) })
					f.within(5*time.Second, func() { f.stop(first) })
					f.within(10*time.Second, serveAll)
					for len(f.live) > 0 {
						f.within(10*time.Second, func() { f.stop(f.live[0]) })
					}
				})
			})
		}
	}
}

func TestUndialableReplicasOutlastTheOthers(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first := f.startWith("x")
		f.startUndialable("x")
		f.startUndialable("x")
		f.within(5*time.Second, func() { f.stop(first) })
		for range 2 {
			f.within(5*time.Second, f.serves)
			f.pass(time.Minute)
		}
		successor := f.startWith("x")
		f.pass(time.Minute)
		f.wantMembers(3)
		f.within(5*time.Second, f.serves)
		if successor.active() != 1 {
			f.Error("the only dialable replica does not have the key")
		}
	})
}

func TestReplicaTakesKeysOnceItCanBeDialed(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first, second := f.startWith("x"), f.startUndialable("x")
		f.servesAllKeys(second.Node())
		if got := second.active(); got != 0 {
			f.Errorf("the undialable replica has %d keys", got)
		}
		f.undialable.Clear()
		f.pass(10 * time.Second)
		f.servesAllKeys(first.Node())
		if second.active() == 0 {
			f.Error("the replica has no keys after its port was opened")
		}
	})
}

func TestReplicaThatCannotDialOutDoesNotGetAllKeys(t *testing.T) {
	for healthy := 2; healthy <= 3; healthy++ {
		inFleet(t, func(f *fleet) {
			oldest := f.startWith("x")
			f.noEgress.Store(oldest.host, true)
			for range healthy {
				f.startWith("x")
			}
			f.pass(time.Minute)

			f.servesAllKeys(oldest.Node())
			f.servesAllKeys(f.startClient().Node())

			// The IDs are random, so an instance's share of a few keys may be empty.
			shares := make(map[string]int)
			for key := range servedKeys {
				shares[oldest.Node().Owner(fmt.Sprint(key))]++
			}
			for _, r := range f.live[:1+healthy] {
				id := r.Node().ID()
				if !oldest.Node().Ring().Has(id) {
					f.Errorf("%s is not in the ring", r.host)
				}
				if got := r.active(); got != shares[id] {
					f.Errorf("%s has %d keys, want its share of %d", r.host, got, shares[id])
				}
			}
			f.wantAdvice("this replica cannot be dialed by one replica")
		})
	}
}

// A member of an earlier release lacks the metadata, and gives keys to every host.
func TestUndialableReplicaKeepsItsKeysBesideAnEarlierRelease(t *testing.T) {
	inFleet(t, func(f *fleet) {
		old := f.startWith("x").Node()
		f.must(old.SetMetaKeys(f.Context(), map[string]string{hostmeta.DialableKey: ""}))
		undialable := f.startUndialable("x")
		f.servesAllKeys(old)
		if undialable.active() == 0 {
			f.Error("the undialable replica has no keys")
		}
	})
}
