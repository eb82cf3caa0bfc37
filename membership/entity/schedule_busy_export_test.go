package entity_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A purse holds numbered coins, and has no state without any.
type purse struct{ Coins []int }

// A coin is a message that passes through Hops further purses.
type coin struct {
	Number, Hops, Seed int
	Fails, Waits       bool // at its last hop, always
}

var (
	purseKinds = [2]string{"purse", "wallet"}
	takeCoin   = [2]entity.Method[coin, struct{}]{{Kind: "purse", Name: "take"}, {Kind: "wallet", Name: "take"}}
	spendCoin  = [2]entity.Method[coin, struct{}]{{Kind: "purse", Name: "spend"}, {Kind: "wallet", Name: "spend"}}
)

const (
	coinCount = 30
	purseKeys = 12
)

// Callers move coins between the keys of two kinds, while exports with slow readers run. The ledger is the set of
// coins: an export that succeeds must have each once, in a state or in a message, and so must a new service that
// imports it. The seed selects the mode of each kind, and whether a host drains or the weights change meanwhile.
// It also draws MaxQueue, and some coins that are stuck in failing, parked or postponed messages.
// Only a change of the hosts may fail an export, and nothing may fail a call.
func TestSchedulesOfBusyExportsHaveEachMessageOnce(t *testing.T) {
	first, last := seedRange(testenv.Size[uint64](4, 200, 1000))
	totals := make(map[string]int)
	for seed := first; seed <= last; seed++ {
		modes := [...][2]mode{{memoryMode, memoryMode}, {storeMode, storeMode}, {memoryMode, storeMode}}[seed%3]
		t.Run(fmt.Sprintf("%s,%s,seed=%d", modes[0], modes[1], seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			var backup []entity.Exported
			limits := entity.Kind[purse]{MaxQueue: [...]int{0, 20}[seed/3%2], MaxAttempts: int(seed / 6 % 2)}
			withLimitedCoins(t, modes, limits, func(s *coinService) { backup = s.exportUnderLoad(rand.New(rand.NewPCG(seed, 0)), seed%4 == 0, totals) })
			if backup != nil {
				withLimitedCoins(t, modes, limits, func(s *coinService) { s.checkImport(backup) })
			}
		})
	}
	reportCounts(t, totals)
}

type coinService struct {
	*bank
	modes   [2]mode
	hostsOf map[string][]*entity.Host // by node
}

func withCoins(t *testing.T, modes [2]mode, test func(*coinService)) {
	withLimitedCoins(t, modes, entity.Kind[purse]{}, test)
}

func withLimitedCoins(t *testing.T, modes [2]mode, limits entity.Kind[purse], test func(*coinService)) {
	withBank(t, 3, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		s := &coinService{bank: b, modes: modes, hostsOf: make(map[string][]*entity.Host)}
		store := newFaultyStore()
		store.latency.Store(int64(2 * time.Millisecond))
		for _, node := range b.Nodes() {
			for i := range purseKinds {
				kind := s.purses(i)
				kind.MaxQueue, kind.MaxAttempts = limits.MaxQueue, limits.MaxAttempts
				if modes[i] == storeMode {
					kind.Store = store
				}
				h, err := entity.Start(t.Context(), node, kind)
				b.succeed(err)
				s.hostsOf[node.ID()] = append(s.hostsOf[node.ID()], h)
			}
		}
		b.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMax: 3 * time.Millisecond})
		elapse(time.Second)
		test(s)
	})
}

func (s *coinService) purses(i int) entity.Kind[purse] {
	send := func(tx *entity.Tx[purse], c coin) {
		r := rand.New(rand.NewPCG(uint64(c.Seed), uint64(c.Hops)))
		to := r.IntN(2)
		if s.modes[i] == storeMode && s.modes[to] == memoryMode { // a stored message needs a host with its store
			to = i
		}
		takeCoin[to].Send(tx, fmt.Sprint(r.IntN(purseKeys)), c)
	}
	return entity.Kind[purse]{Name: purseKinds[i], Handlers: []entity.Handler[purse]{
		entity.Handle(takeCoin[i], func(ctx context.Context, tx *entity.Tx[purse], c coin) (struct{}, error) {
			switch {
			case c.Hops > 0:
				c.Hops--
				send(tx, c)
			case c.Fails:
				return struct{}{}, errOverdrawn
			case c.Waits:
				return struct{}{}, errors.Join(errOverdrawn, entity.RetryAfter(time.Hour))
			default:
				tx.State.Coins = append(tx.State.Coins, c.Number)
			}
			return struct{}{}, spend(ctx, time.Duration(c.Seed%20)*time.Millisecond)
		}),
		entity.Handle(spendCoin[i], func(_ context.Context, tx *entity.Tx[purse], c coin) (struct{}, error) {
			if len(tx.State.Coins) > 0 {
				c.Number, tx.State.Coins = tx.State.Coins[0], tx.State.Coins[1:]
				send(tx, c)
			}
			if len(tx.State.Coins) == 0 {
				tx.Delete()
			}
			return struct{}{}, nil
		}),
	}}
}

// exportUnderLoad checks some exports, and returns the last one that has succeeded.
func (s *coinService) exportUnderLoad(r *rand.Rand, changes bool, totals map[string]int) (backup []entity.Exported) {
	for number := range coinCount {
		_, err := takeCoin[0].Call(s.t.Context(), s.Node("n1"), fmt.Sprint(number%purseKeys), coin{Number: number})
		s.succeed(err)
	}

	for key := range r.IntN(4) {
		fails := r.IntN(2) == 0
		_, err := spendCoin[0].Call(s.t.Context(), s.Node("n1"), fmt.Sprint(key), coin{Hops: r.IntN(2), Seed: key, Fails: fails, Waits: !fails})
		s.succeed(err)
	}

	var load sync.WaitGroup
	defer load.Wait()
	running, stop := context.WithCancel(s.t.Context())
	defer stop()
	for _, node := range s.Nodes() {
		r := rand.New(rand.NewPCG(r.Uint64(), 0))
		load.Go(func() {
			for spend(running, time.Duration(1+r.IntN(20))*time.Millisecond) == nil {
				c := coin{Hops: r.IntN(3), Seed: r.IntN(1 << 20)}
				if _, err := spendCoin[r.IntN(2)].Call(s.t.Context(), node, fmt.Sprint(r.IntN(purseKeys)), c); err != nil {
					s.t.Errorf("a call has failed: %v", err)
				}
			}
		})
	}

	for round := range 3 {
		elapse(time.Duration(50+r.IntN(200)) * time.Millisecond)
		changing := changes && round == 1
		if changing {
			delay, drains := time.Duration(r.IntN(400))*time.Millisecond, r.IntN(2) == 0
			load.Go(func() { s.changeHosts(delay, drains) })
		}
		rows, err := s.exportCoins(time.Duration(r.IntN(20)) * time.Millisecond)
		switch {
		case err == nil:
			backup = rows
			totals["exports"]++
		case changes && round > 0 && (errors.Is(err, entity.ErrIncomplete) || errors.Is(err, entity.ErrMoving)):
			totals["failed-exports"]++
		default:
			s.t.Errorf("export %d: %v", round, err)
		}
	}
	return backup
}

func (s *coinService) changeHosts(delay time.Duration, drains bool) {
	elapse(delay)
	if !drains {
		if err := s.Node("n1").Update(s.t.Context(), membership.Node{ID: "n2", Weight: 9}); err != nil {
			s.t.Error(err)
		}
		return
	}
	for _, h := range s.hostsOf["n3"] {
		if err := h.Drain(s.t.Context()); err != nil {
			s.t.Error(err)
		}
		h.Close()
	}
}

// exportCoins runs an export whose reader pauses after each row, and compares it with the ledger if it succeeds.
func (s *coinService) exportCoins(pause time.Duration) (rows []entity.Exported, _ error) {
	found := make(map[int]int)
	for x, err := range s.admin().Export(s.t.Context(), purseKinds[:], entity.ExportOptions{}) {
		if err != nil {
			return nil, err
		}
		rows = append(rows, x)
		var p purse
		if x.Message != nil {
			var c coin
			s.succeed(decodeMessage(x, &c))
			p.Coins = []int{c.Number}
		} else if x.State != nil {
			s.succeed(wire.Unmarshal(x.State.(entity.CBOR), &p))
		}
		for _, number := range p.Coins {
			found[number]++
		}
		elapse(pause)
	}

	want := make(map[int]int)
	for number := range coinCount {
		want[number] = 1
	}
	if !maps.Equal(found, want) {
		s.t.Errorf("got the coins %v, want each of %d once", found, coinCount)
	}
	return rows, nil
}

// checkImport imports a backup twice, before and after its messages are delivered.
func (s *coinService) checkImport(backup []entity.Exported) {
	for range 2 {
		for _, kind := range purseKinds {
			s.succeed(s.admin().Pause(s.t.Context(), kind))
		}
		for _, x := range backup {
			_, err := s.admin().Import(s.t.Context(), x.Kind, []entity.Item[any]{{Key: x.Key, State: x}}, entity.ImportOptions{})
			s.succeed(err)
		}
		for _, kind := range purseKinds {
			s.succeed(s.admin().Resume(s.t.Context(), kind))
		}
		elapse(15 * time.Second)
		_, err := s.exportCoins(0)
		s.succeed(err)
	}
}

// decodeMessage decodes the request of an exported message.
func decodeMessage(x entity.Exported, request any) error {
	var (
		message admin.ExportedMessage
		body    protocol.MessageBody
	)
	messageErr := wire.Unmarshal(x.Message[:len(x.Message)-crc32.Size], &message)
	bodyErr := wire.Unmarshal(message.Body, &body)
	return errors.Join(messageErr, bodyErr, wire.Unmarshal(body.Argument(), request))
}
