package entity_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// An account is the state of the kind that the tests of methods use.
type account struct {
	Balance int
	Due     time.Time `cbor:",omitzero"` // of the alarm, which adds alarmCredit
}

// alarmCredit is the amount that an account's alarm adds. Most tests deposit far less, so a balance
// shows how often the alarm has committed.
const alarmCredit = 1000

type payment struct {
	To     string
	Amount int
}

// A script is a request that names a function of the test, which the handler then runs.
type script string

var (
	deposit   = entity.Method[int, int]{Kind: "account", Name: "deposit"}
	pay       = entity.Method[payment, int]{Kind: "account", Name: "pay"}
	remind    = entity.Method[time.Duration, int]{Kind: "account", Name: "remind"}
	runScript = entity.Method[script, []byte]{Kind: "account", Name: "script"}
	balance   = entity.View[struct{}, int]{Kind: "account", Name: "balance"}

	errOverdrawn = genserver.NewError("overdrawn", "the account is overdrawn")
)

type accountTx = entity.Tx[account]

// A bank is a cluster whose nodes host accounts.
type bank struct {
	*clustertest.Cluster
	t     *testing.T
	kind  entity.Kind[account]
	store *faultyStore // nil in memory mode
	hosts map[string]*entity.Host

	scripts sync.Map // script to func(context.Context, *accountTx) ([]byte, error)

	// These hooks run at the end of their handlers, after the change to the balance. An error fails
	// the transaction.
	onDeposit atomic.Pointer[func(*accountTx) error]
	onAlarm   atomic.Pointer[func(*accountTx) error]
}

// withBank runs test on n hosts, named from n1. The handlers of k are added to the standard ones.
// With storeMode the hosts share a new faultyStore; memoryMode leaves k.Store as it is.
func withBank(t *testing.T, n int, m mode, k entity.Kind[account], test func(t *testing.T, b *bank)) {
	testenv.Bubble(t, func(t *testing.T) {
		b := &bank{t: t, kind: k, hosts: make(map[string]*entity.Host)}
		b.kind.Name, b.kind.Handlers = "account", append(b.handlers(), k.Handlers...)
		if m == storeMode {
			b.store = newFaultyStore()
			b.kind.Store = b.store
		}

		b.Cluster = clustertest.Config{Node: func(c *membership.Config) { c.Dir = "" }}.New(t, n)
		for _, c := range b.Nodes() {
			b.start(c)
		}
		elapse(time.Second)
		test(t, b)
	})
}

// withBanks runs test in both modes.
func withBanks(t *testing.T, n int, k entity.Kind[account], test func(t *testing.T, b *bank)) {
	t.Run("memory", func(t *testing.T) { withBank(t, n, memoryMode, k, test) })
	t.Run("store", func(t *testing.T) { withBank(t, n, storeMode, k, test) })
}

// withPaths runs test in store mode, on each of bothPaths. The hosts share the link that test
// receives.
func withPaths(t *testing.T, hosts int, k entity.Kind[account], test func(*testing.T, *bank, *faultyStore)) {
	for _, path := range bothPaths {
		t.Run(string(path), func(t *testing.T) {
			withBank(t, hosts, storeMode, k, func(t *testing.T, b *bank) {
				s := b.store.link()
				s.adapted = path == adapterPath
				for id := range b.hosts {
					b.restart(id, s)
				}
				defer func() {
					for _, node := range b.Nodes() {
						node.Close()
					}
					elapse(time.Hour) // the running handlers end
				}()
				test(t, b, s)
			})
		})
	}
}

// withQueues runs test on one host, once with a store that leases and once with one that only claims.
func withQueues(t *testing.T, test func(t *testing.T, b *bank, s *faultyStore)) {
	for _, name := range []string{"leases", "claims"} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
				s := b.store.link()
				if name == "leases" {
					b.restart("n1", s)
				} else {
					b.restart("n1", claimOnlyStore{s})
				}
				test(t, b, s)
			})
		})
	}
}

// handlers returns the standard handlers.
func (b *bank) handlers() []entity.Handler[account] {
	hook := func(p *atomic.Pointer[func(*accountTx) error], tx *accountTx) error {
		if f := p.Load(); f != nil {
			return (*f)(tx)
		}
		return nil
	}
	return []entity.Handler[account]{
		entity.Handle(deposit, func(_ context.Context, tx *accountTx, n int) (int, error) {
			if tx.State.Balance += n; tx.State.Balance < 0 {
				return 0, errOverdrawn
			}
			return tx.State.Balance, hook(&b.onDeposit, tx)
		}),
		entity.Handle(pay, func(_ context.Context, tx *accountTx, p payment) (int, error) {
			deposit.Send(tx, p.To, p.Amount)
			if tx.State.Balance -= p.Amount; tx.State.Balance < 0 {
				return 0, errOverdrawn
			}
			return tx.State.Balance, nil
		}),
		entity.Handle(remind, func(_ context.Context, tx *accountTx, d time.Duration) (int, error) {
			tx.State.Due = time.Now().Add(d)
			return 0, nil
		}),
		entity.Handle(runScript, func(ctx context.Context, tx *accountTx, s script) ([]byte, error) {
			f, _ := b.scripts.Load(s)
			return f.(func(context.Context, *accountTx) ([]byte, error))(ctx, tx)
		}),
		entity.HandleView(balance, func(_ context.Context, a *account, _ struct{}) (int, error) { return a.Balance, nil }),
		entity.Alarm(func(a *account) time.Time { return a.Due }, func(_ context.Context, tx *accountTx) error {
			if time.Now().Before(tx.State.Due) {
				b.t.Errorf("the alarm of %s ran %v early", tx.Key(), time.Until(tx.State.Due))
			}
			tx.State.Balance, tx.State.Due = tx.State.Balance+alarmCredit, time.Time{}
			return hook(&b.onAlarm, tx)
		}),
	}
}

// start starts a host of b.kind, which a test may have changed, on a node.
func (b *bank) start(c *membership.Cluster) {
	b.t.Helper()
	h, err := entity.Start(b.t.Context(), c, b.kind)
	if err != nil {
		b.t.Fatal(err)
	}
	b.hosts[c.ID()] = h
}

func (b *bank) drain(id string) {
	b.t.Helper()
	if err := b.hosts[id].Drain(b.within(time.Minute)); err != nil {
		b.t.Fatal(err)
	}
}

// within returns a context that ends after d.
func (b *bank) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(b.t.Context(), d)
	b.t.Cleanup(cancel)
	return ctx
}

// keyOf returns a key that a node owns while every member is a host.
func (b *bank) keyOf(id string) string {
	for i := 0; ; i++ {
		if key := "k" + strconv.Itoa(i); b.Node(id).Owner(key) == id {
			return key
		}
	}
}

// deposit deposits from n1, and checks the new balance.
func (b *bank) deposit(key string, n, want int) {
	b.t.Helper()
	if got, err := deposit.Call(b.t.Context(), b.Node("n1"), key, n); got != want || err != nil {
		b.t.Errorf("deposit of %d to %s = %d, %v, want %d", n, key, got, err, want)
	}
}

// wantBalance checks a balance with a view from n1, which activates the key.
func (b *bank) wantBalance(key string, want int) {
	b.t.Helper()
	if got, err := balance.Call(b.t.Context(), b.Node("n1"), key, struct{}{}); got != want || err != nil {
		b.t.Errorf("balance of %s = %d, %v, want %d", key, got, err, want)
	}
}

// remind sets the alarm of key for d from now.
func (b *bank) remind(key string, d time.Duration) {
	b.t.Helper()
	if _, err := remind.Call(b.t.Context(), b.Node("n1"), key, d); err != nil {
		b.t.Fatal(err)
	}
}

// run calls a method from n1 whose handler is fn.
func (b *bank) run(key string, fn func(context.Context, *accountTx) ([]byte, error)) ([]byte, error) {
	name := script(strconv.FormatInt(scripts.Add(1), 10))
	b.scripts.Store(name, fn)
	return runScript.Call(b.t.Context(), b.Node("n1"), key, name)
}

var scripts atomic.Int64

// stored returns the balances as Scan finds them, which activates no key.
func (b *bank) stored() map[string]int {
	b.t.Helper()
	balances := make(map[string]int)
	for item, err := range b.kind.Scan(b.t.Context(), b.Node("n1")) {
		if _, repeated := balances[item.Key]; err != nil || repeated {
			b.t.Fatalf("scan: key %q, repeated %t: %v", item.Key, repeated, err)
		}
		balances[item.Key] = item.State.Balance
	}
	return balances
}

// change commits fn as a transaction of key.
func (b *bank) change(key string, fn func(tx *accountTx)) {
	b.t.Helper()
	_, err := b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) {
		fn(tx)
		return nil, nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

// pay withdraws an amount from one key, which sends it to another as a message.
func (b *bank) pay(from, to string, amount int) {
	b.t.Helper()
	if _, err := pay.Call(b.t.Context(), b.Node("n1"), from, payment{to, amount}); err != nil {
		b.t.Error(err)
	}
}

// flood sends n deposits of 1 from one key to another.
func (b *bank) flood(from, to string, n int) {
	b.t.Helper()
	for ; n > 0; n -= entity.MaxMessages {
		_, err := b.run(from, func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range min(n, entity.MaxMessages) {
				deposit.Send(tx, to, 1)
			}
			return nil, nil
		})
		if err != nil {
			b.t.Fatal(err)
		}
	}
}

// enqueueEach adds n deposits of 1 for each key.
func (b *bank) enqueueEach(n int, keys ...string) {
	b.t.Helper()
	for _, key := range slices.Repeat(keys, n) {
		if err := deposit.Enqueue(b.t.Context(), b.store, key, 1); err != nil {
			b.t.Fatal(err)
		}
	}
}

// succeed ends the test unless err is nil.
func (b *bank) succeed(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// admin returns an Admin whose requests enter at n1.
func (b *bank) admin() entity.Admin { return entity.Admin{Kernel: b.Node("n2").Kernel(), Node: "n1"} }

// operator returns an Admin whose requests enter at the node id.
func (b *bank) operator(id string) entity.Admin {
	return entity.Admin{Kernel: b.Node(id).Kernel(), Node: id}
}

// pause pauses the messages and alarms of all accounts, as an operator does.
func (b *bank) pause() {
	b.t.Helper()
	if err := b.operator("n1").Pause(b.within(time.Minute), "account"); err != nil {
		b.t.Fatal(err)
	}
}

// resume resumes the messages and alarms of all accounts, as an operator does.
func (b *bank) resume() {
	b.t.Helper()
	if err := b.operator("n1").Resume(b.within(time.Minute), "account"); err != nil {
		b.t.Fatal(err)
	}
}

// A test can end at any moment of a retry, and so while the handler sleeps. That must not panic.
func TestBankOutlastsASleepingHandler(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		started := make(chan struct{})
		b.onDeposit.Store(new(func(*accountTx) error {
			close(started)
			elapse(time.Millisecond)
			return nil
		}))
		b.flood("src", "a", 1)
		<-started
	})
}
