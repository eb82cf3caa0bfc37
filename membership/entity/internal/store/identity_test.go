package store

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestHostsThatStartTogetherAgreeOnTheID(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		b := &fakeBackend{delay: time.Millisecond} // so that both read before either writes
		var ids [2]string
		var errs [2]error
		var hosts sync.WaitGroup
		for i := range ids {
			hosts.Go(func() { ids[i], errs[i] = Identify(t.Context(), b) })
		}
		hosts.Wait()
		must(t, errors.Join(errs[:]...))
		if ids[0] == "" || ids[0] != ids[1] {
			t.Errorf("got the IDs %q, want the same one twice", ids)
		}
	})
}

func TestFenceCheck(t *testing.T) {
	for stored, want := range map[string]error{
		"OURS":        nil,
		"":            nil,
		"OTHER":       errOtherID,
		"sealed/OURS": errSealed,
		"copying":     ErrUnfinishedCopy,
	} {
		testenv.Bubble(t, func(t *testing.T) {
			b := &fakeBackend{records: map[string]Record{IDKey: {State: []byte(stored)}}}
			f := newFence()
			f.WatchID(b, "OURS")
			if !f.Check(t.Context(), b) || f.Err() != want || (f.Generation() > 0) != (want != nil) {
				t.Errorf("ID %q: got %v in generation %d, want %v", stored, f.Err(), f.Generation(), want)
			}
			b.err = errBroken
			if f.Check(t.Context(), b) || f.Err() != want {
				t.Errorf("ID %q: got %v after a failed read, want still %v", stored, f.Err(), want)
			}
		})
	}
}

func TestSealedStoreAcknowledgesNoWrite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		own := &fakeBackend{delay: 100 * time.Millisecond} // so that the check ends after the write
		id, err := Identify(t.Context(), own)
		must(t, err)
		c := NewClient(new(fakeBackend))
		c.Fence.WatchID(own, id)
		write := func(key string, want error) {
			t.Helper()
			if _, err := c.Write(t.Context(), Commit{Key: key}); !errors.Is(err, want) {
				t.Errorf("write %s: got %v, want %v", key, err, want)
			}
		}
		write("before the seal", nil)

		must(t, SetSealed(t.Context(), own, true))
		elapse(SealDelay)
		write("that finds the seal", protocol.ErrUnknownOutcome)
		write("behind the fence", protocol.ErrStore)
		if _, err := c.Read(t.Context(), "k"); !errors.Is(err, protocol.ErrStore) {
			t.Errorf("read behind the fence: got %v, want ErrStore", err)
		}

		must(t, SetSealed(t.Context(), own, false))
		c.Fence.Check(t.Context(), own)
		write("behind the fence", nil) // a conflict would show that the refused write was applied
	})
}
