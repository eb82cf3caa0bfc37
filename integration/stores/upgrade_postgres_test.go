//go:build postgres && linux

package stores_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const inboxCount = 40

// A letter is the request of each method of testdata/queue.
type letter struct {
	N        int // counts from 1
	To       string
	At       time.Time // before which it must not arrive
	Work     time.Duration
	Failures int  // the attempts that fail
	Guarded  bool // all attempts fail until its inbox is opened, so it gets parked
}

// isWebhook reports whether l is enqueued twice with one request ID.
func isWebhook(l letter) bool { return l.N%50 == 5 }

func inboxMethod(name string) entity.Method[letter, struct{}] {
	return entity.Method[letter, struct{}]{Kind: "inbox", Name: name}
}

// Three hosts of the last release start on a store of format 1 without the status columns. They are migrated, upgraded,
// rolled back and upgraded again, one at a time. Their queue has running, failing, delayed and parked rows throughout,
// and one host crashes in each rollout.
func TestPostgresQueueSurvivesUpgradesAndARollback(t *testing.T) {
	const program = "./integration/stores/testdata/queue"
	old, current := t.TempDir(), t.TempDir()
	runIn(t, checkOut(t, program), "go", "build", "-buildvcs=false", "-o", filepath.Join(old, "host"), program)
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", filepath.Join(current, "host"), program)

	server := newServer(t)
	db := server.open(t)
	migrationTarget{migrations: pgstore.Migrations}.createReleased(t, db)
	store := openTx(t, db, pgstore.Config{})
	must(t, errorOf(store.Swap(t.Context(), "$store", "id", 0, []byte("AAAAAAAA")))) // an ID without a format
	p, ids := &postOffice{fleet: newFleet(t)}, []string{"a", "b", "c"}
	p.unmigrated = true
	wantOldFormat(t, store, true)
	for _, id := range ids {
		p.start(old, id, "-store", server.url())
	}
	wantOldFormat(t, store, false) // a host upgrades it at its start
	// One sender keeps the store that it has opened before the migration, and the other opens its
	// own later.
	stopFirst := p.load(store)
	defer stopFirst()
	p.awaitParked()
	pause(t.Context(), 3*time.Second) // the adapter saves an error after it has parked the row
	must(t, pgstore.Migrate(t.Context(), db, pgstore.Config{}))
	stopSecond := p.load(openTx(t, db, pgstore.Config{}))
	defer stopSecond()
	p.awaitProgress()

	for round, programs := range []string{current, old, current} {
		for i, id := range ids {
			if i == round {
				p.kill(id)
			} else {
				p.stop(id)
			}
			p.start(programs, id, "-store", server.url())
			wantOldFormat(t, store, false)
			p.awaitProgress()
		}
		p.awaitParked()
	}
	stopFirst()
	stopSecond()

	// Only the native path writes these columns.
	waitFor(t, db, "SELECT count(*) > 0 FROM clusterluck_entities_queue WHERE status = 'parked' AND last_error LIKE '%was refused%'")
	p.awaitDeliveries(p.snapshot(), false)
	if got := p.awaitParked()[1].Error; !strings.Contains(got, "letter 1 was refused") {
		t.Errorf("the letter that was parked before the migration has the error %q", got)
	}
	for i := range inboxCount {
		_, err := inboxMethod("open").Call(t.Context(), p.node, strconv.Itoa(i), letter{})
		must(t, err)
	}
	parked, err := p.admin().RetryAll(t.Context(), "inbox")
	must(t, err)
	waitFor(t, db, "SELECT count(*) = 0 FROM clusterluck_entities_queue WHERE method <> ''")
	p.awaitDeliveries(p.snapshot(), true)
	t.Logf("%d letters arrived once each, of which %d had been parked", len(p.snapshot()), parked)
}

// A postOffice sends letters to a fleet.
type postOffice struct {
	*fleet
	last atomic.Int64 // the number of the last letter

	mu   sync.Mutex
	sent []letter
}

func (p *postOffice) admin() entity.Admin { return entity.Admin{Kernel: p.node.Kernel(), Node: "a"} }

func (p *postOffice) snapshot() []letter {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.sent)
}

// load sends up to 40 letters a second until stop is called.
func (p *postOffice) load(queue entity.Enqueuer) (stop func()) {
	ctx, cancel := context.WithTimeout(p.Context(), 15*time.Minute)
	var sender sync.WaitGroup
	sender.Go(func() {
		for pause(ctx, 25*time.Millisecond) {
			if err := p.send(queue, int(p.last.Add(1))); err != nil {
				p.Errorf("cannot send a letter: %v", err)
				return
			}
		}
	})
	return func() {
		cancel()
		sender.Wait()
	}
}

func (p *postOffice) send(queue entity.Enqueuer, n int) (err error) {
	r := rand.New(rand.NewPCG(*seed, uint64(n)))
	l := letter{N: n, To: strconv.Itoa(r.IntN(inboxCount))}
	switch {
	case n%100 == 1:
		l.Guarded = true
	case n%100 == 2:
		l.Work = 2 * time.Second
	case n%10 == 3:
		l.Failures = 1
	case n%10 == 4:
		l.At = time.Now().Add(time.Duration(r.IntN(20_000)) * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(p.Context(), 2*time.Minute)
	defer cancel()
	switch way := r.IntN(3); {
	case isWebhook(l):
		item := entity.EnqueueItem[letter]{Key: l.To, Request: l, ID: strconv.Itoa(n)}
		err = inboxMethod("receive").EnqueueMany(ctx, queue, []entity.EnqueueItem[letter]{item, item})
	case way == 0:
		err = inboxMethod("receive").EnqueueAt(ctx, queue, l.To, l, l.At)
	case way == 1 && !l.At.IsZero():
		_, err = inboxMethod("hold").Call(ctx, p.node, fmt.Sprint("holder", n), l)
	default:
		_, err = inboxMethod("send").CallWithID(ctx, p.node, fmt.Sprint("sender", r.IntN(100)), strconv.Itoa(n), l)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = append(p.sent, l)
	return err
}

// awaitProgress waits until the present hosts have delivered those of the next 100 letters that need not wait.
func (p *postOffice) awaitProgress() {
	p.Helper()
	first := len(p.snapshot())
	p.await("letters are sent", func() bool { return len(p.snapshot()) >= first+100 })
	p.awaitDeliveries(slices.DeleteFunc(p.snapshot()[first:], func(l letter) bool { return !l.At.IsZero() }), false)
}

// awaitDeliveries waits until some letters have arrived. No letter may arrive early, or twice.
func (p *postOffice) awaitDeliveries(letters []letter, opened bool) {
	p.Helper()
	read := entity.View[struct{}, []int]{Kind: "inbox", Name: "read"}
	eventually(p.T, 2*time.Minute, func() error {
		pause(p.Context(), 500*time.Millisecond)
		arrived := make(map[int]bool)
		for i := range inboxCount {
			numbers, err := read.Call(p.Context(), p.node, strconv.Itoa(i), struct{}{})
			if err != nil {
				return err
			}
			for _, n := range numbers {
				if n < 0 || arrived[n] {
					p.Fatalf("letter %d has arrived twice or, if its number is negative, early", n)
				}
				arrived[n] = true
			}
		}
		for _, l := range letters {
			if !arrived[l.N] && (opened || !l.Guarded) {
				return fmt.Errorf("the letter %+v has not arrived", l)
			}
		}
		return nil
	})
}

// awaitParked waits until the present hosts list the guarded letters so far as parked, whichever release has
// parked them. It returns their rows by number, of which 1 is always one.
func (p *postOffice) awaitParked() (parked map[int]entity.Pending) {
	p.Helper()
	p.await("a letter is sent", func() bool { return len(p.snapshot()) > 0 })
	letters := p.snapshot()
	eventually(p.T, 2*time.Minute, func() error {
		pause(p.Context(), 500*time.Millisecond)
		rows, err := p.admin().Pending(p.Context(), "inbox", entity.MaxAdminRows)
		if err != nil {
			return err
		}
		parked = make(map[int]entity.Pending)
		for _, row := range rows {
			var l letter
			if row.Parked && wire.Unmarshal(row.Request, &l) == nil {
				parked[l.N] = row
			}
		}
		for _, l := range letters {
			if parked[l.N].Parked != l.Guarded {
				return fmt.Errorf("the letter %+v is parked: %t", l, !l.Guarded)
			}
		}
		return nil
	})
	return parked
}
