package snapshot_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

var seed = flag.Uint64("seed", 1, "seed of the first disk")

const home = "/var/lib/node"

// stateOf returns a node's n-th state. Consecutive states differ in length.
func stateOf(n uint64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, n), 1+int(n%7))
}

// life runs one process until it crashes or has saved a few states, and returns any
// violation. known is the newest state that was loaded or saved, and so may have been
// gossiped. tried is the newest state passed to Save.
func life(d *disk, known, tried *uint64) error {
	store, found, err := snapshot.Open(home, d)
	if errors.Is(err, errDead) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	if err != nil {
		return err
	}
	defer store.Close()
	var n uint64
	if found.State != nil {
		n = binary.BigEndian.Uint64(found.State)
	}
	switch {
	case found.Warning != nil:
		return fmt.Errorf("warned without a cause: %w", found.Warning)
	case found.State != nil && !bytes.Equal(found.State, stateOf(n)):
		return fmt.Errorf("state %x is torn", found.State)
	case n < *known || n > *tried:
		return fmt.Errorf("found state %d; %d was known, and %d is the last that was tried", n, *known, *tried)
	}
	*known = n
	for range 6 {
		*tried++
		if store.Save(1, stateOf(*tried)) == nil {
			*known = *tried
		}
	}
	return nil
}

// Whenever the process is killed or the power fails, the next start must load an intact
// state that is at least as new as the last acknowledged save.
func TestPowerCuts(t *testing.T) {
	for _, faulty := range []float64{0, 0.1} {
		t.Run(fmt.Sprintf("faulty=%v", faulty), func(t *testing.T) {
			cuts, want := 0, testenv.Size(2000, 20_000, 200_000)
			for s := *seed; cuts < want; s++ {
				d, known, tried := newDisk(s), uint64(0), uint64(0)
				for steps := range 60 {
					d.steps, d.faulty = steps, faulty
					if err := life(d, &known, &tried); err != nil {
						t.Fatalf("process of %d steps: %v; go test -run TestPowerCuts -seed %d ./internal/snapshot", steps, err, s)
					}
					power := d.rng.IntN(4) > 0
					d.restart(power)
					if power {
						cuts++
					}
				}
				if faulty == 0 && known != tried {
					t.Fatalf("seed %d: the last process had time to save all its states, but saved %d of %d", s, known, tried)
				}
			}
			t.Attr("power-cuts", strconv.Itoa(cuts))
		})
	}
}

// After failed saves, a store works again as soon as the disk does, and no acknowledged
// state is lost.
func TestSaveAfterFailures(t *testing.T) {
	for s := range uint64(50) {
		d := newDisk(s)
		store, _, err := snapshot.Open(home, d)
		if err != nil {
			t.Fatal(err)
		}
		saved, failures := uint64(0), 0
		for n := uint64(1); n <= 40; n++ {
			d.faulty = []float64{0, 0.5}[n%2]
			err := store.Save(1, stateOf(n))
			if err == nil {
				saved = n
				continue
			}
			failures++
			var e *snapshot.Error
			if d.faulty == 0 || !errors.As(err, &e) || e.Path == "" || e.Help == "" {
				t.Fatalf("seed %d: state %d: %v", s, n, err)
			}
		}
		d.faulty = 0
		d.restart(true)
		_, found, err := snapshot.Open(home, d)
		if err != nil || found.Warning != nil || !bytes.Equal(found.State, stateOf(saved)) {
			t.Fatalf("seed %d: found %x, %v, %v, want state %d", s, found.State, found.Warning, err, saved)
		}
		if failures == 0 {
			t.Fatalf("seed %d: the disk never failed", s)
		}
	}
}
