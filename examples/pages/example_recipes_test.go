package pages_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// The kinds of this file are shown in the guides under docs/how-to.

type Reservation struct {
	Order string // the key to reply to
	Count int
}

var (
	reserve  = entity.Method[Reservation, struct{}]{Kind: "stock", Name: "reserve"}
	reserved = entity.Method[bool, struct{}]{Kind: "order", Name: "reserved"}
)

var stock = entity.Kind[int]{Name: "stock", Handlers: []entity.Handler[int]{
	entity.Handle(reserve, func(_ context.Context, tx *entity.Tx[int], r Reservation) (struct{}, error) {
		ok := *tx.State+r.Count <= 10
		if ok {
			*tx.State += r.Count
		}
		reserved.Send(tx, r.Order, ok) // a refusal is a reply too; an error would be retried
		return struct{}{}, nil
	}),
}}

func TestRecipeReply(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		host(k, stock)
		replies := inbox(k, reserved)
		call(k, reserve, "tea", Reservation{"first", 8})
		call(k, reserve, "tea", Reservation{"second", 8})
		elapse(time.Second)
		k.want(replies("first"), "[true]")
		k.want(replies("second"), "[false]")
	})
}

type Delayed struct {
	At       time.Time
	To, Text string
}

var (
	notify      = entity.Method[string, struct{}]{Kind: "user", Name: "notify"}
	notifyLater = entity.Method[Delayed, struct{}]{Kind: "delayed", Name: "set"}
)

var delayed = entity.Kind[Delayed]{Name: "delayed", Handlers: []entity.Handler[Delayed]{
	entity.Handle(notifyLater, func(_ context.Context, tx *entity.Tx[Delayed], d Delayed) (struct{}, error) {
		*tx.State = d
		return struct{}{}, entity.CheckKey(d.To) // an invalid key would fail the alarm permanently
	}),
	entity.Alarm(func(d *Delayed) time.Time { return d.At },
		func(_ context.Context, tx *entity.Tx[Delayed]) error {
			notify.Send(tx, tx.State.To, tx.State.Text)
			tx.Delete()
			return nil
		}),
}}

func TestRecipeDelay(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		host(k, delayed)
		notices := inbox(k, notify)
		call(k, notifyLater, "1", Delayed{time.Now().Add(time.Minute), "user:42", "tea is ready"})
		elapse(59 * time.Second)
		k.want(notices("user:42"), "[]")
		elapse(2 * time.Second)
		k.want(notices("user:42"), "[tea is ready]")
	})
}

type Line struct {
	Seq  int // from 0
	Text string
}

type Journal struct {
	Lines []string
	Early map[int]string
}

var appendLine = entity.Method[Line, struct{}]{Kind: "journal", Name: "append"}

var journals = entity.Kind[Journal]{Name: "journal", Handlers: []entity.Handler[Journal]{
	entity.Handle(appendLine, func(_ context.Context, tx *entity.Tx[Journal], l Line) (struct{}, error) {
		j := tx.State
		if j.Early == nil {
			j.Early = make(map[int]string)
		}
		j.Early[l.Seq] = l.Text
		for {
			next := len(j.Lines)
			text, ok := j.Early[next]
			if !ok {
				return struct{}{}, nil
			}
			delete(j.Early, next)
			j.Lines = append(j.Lines, text)
		}
	}),
}}

func TestRecipeOrder(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		state := host(k, journals)
		for _, l := range []Line{{2, "c"}, {0, "a"}, {4, "e"}, {1, "b"}} {
			call(k, appendLine, "j", l)
		}
		k.want(state("j"), "{[a b c] map[4:e]}")
	})
}

var (
	sendMail   = entity.Method[string, struct{}]{Kind: "mail", Name: "send"}
	deadLetter = entity.Method[string, struct{}]{Kind: "dead", Name: "record"}
)

func mailer(deliver func(ctx context.Context, id, text string) error) entity.Kind[int] {
	return entity.Kind[int]{Name: "mail", Handlers: []entity.Handler[int]{
		entity.Handle(sendMail, func(ctx context.Context, tx *entity.Tx[int], text string) (struct{}, error) {
			err := deliver(ctx, tx.ID(), text)
			if err != nil && (tx.Attempt() >= 5 || tx.Age() > 24*time.Hour) {
				deadLetter.Send(tx, tx.Key(), text+": "+err.Error())
				return struct{}{}, nil
			}
			return struct{}{}, err
		}),
	}}
}

func TestRecipeDeadLetter(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		var attempts atomic.Int64
		host(k, mailer(func(context.Context, string, string) error {
			attempts.Add(1)
			return errors.New("mailbox full")
		}))
		dead := inbox(k, deadLetter)
		post := entity.Method[string, struct{}]{Kind: "desk", Name: "post"}
		host(k, entity.Kind[int]{Name: "desk", Handlers: []entity.Handler[int]{
			entity.Handle(post, func(_ context.Context, tx *entity.Tx[int], text string) (struct{}, error) {
				sendMail.Send(tx, "1", text)
				return struct{}{}, nil
			}),
		}})
		call(k, post, "desk", "hello")
		elapse(5 * time.Minute)
		k.want(dead("1"), "[hello: mailbox full]")
		k.want(attempts.Load(), "5")
	})
}

type Payment struct {
	Key   string // for the payment service
	Cents int
	Next  time.Time // zero once it is paid
}

var pay = entity.Method[int, struct{}]{Kind: "payment", Name: "pay"}

func payments(charge func(ctx context.Context, key string, cents int) error) entity.Kind[Payment] {
	return entity.Kind[Payment]{Name: "payment", Handlers: []entity.Handler[Payment]{
		entity.Handle(pay, func(_ context.Context, tx *entity.Tx[Payment], cents int) (struct{}, error) {
			if tx.State.Key == "" {
				*tx.State = Payment{Key: tx.ID(), Cents: cents, Next: time.Now()}
			}
			return struct{}{}, nil
		}),
		entity.Alarm(func(p *Payment) time.Time { return p.Next },
			func(ctx context.Context, tx *entity.Tx[Payment]) error {
				p := tx.State
				p.Next = time.Time{}
				if err := charge(ctx, p.Key, p.Cents); err != nil {
					p.Next = time.Now().Add(10 * time.Minute)
				}
				return nil
			}),
	}}
}

func TestRecipePayment(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		keys := make(chan string, 10)
		state := host(k, payments(func(_ context.Context, key string, _ int) error {
			keys <- key
			if len(keys) < 2 {
				return errors.New("declined")
			}
			return nil
		}))
		call(k, pay, "order:1", 350)
		elapse(25 * time.Minute)
		k.want(len(keys), "2")
		k.want(<-keys, <-keys)
		k.want(state("order:1").Next.IsZero(), "true")
	})
}

type Webinar struct {
	Starts time.Time
	Guests []string // who have not been reminded
}

var remindGuests = entity.Alarm(func(w *Webinar) time.Time { return w.Starts },
	func(_ context.Context, tx *entity.Tx[Webinar]) error {
		w := tx.State
		batch := w.Guests[:min(len(w.Guests), 500)]
		for _, guest := range batch {
			notify.Send(tx, guest, "the webinar starts now")
		}
		w.Guests = w.Guests[len(batch):]
		if len(w.Guests) > 0 {
			tx.Continue()
		} else {
			w.Starts = time.Time{}
		}
		return nil
	})

func TestRecipeBatches(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		set := entity.Method[Webinar, struct{}]{Kind: "webinar", Name: "set"}
		host(k, entity.Kind[Webinar]{Name: "webinar", Handlers: []entity.Handler[Webinar]{setter(set), remindGuests}})
		notices := inbox(k, notify)
		call(k, set, "w", Webinar{time.Now().Add(time.Second), slices.Repeat([]string{"guest"}, 1001)})
		elapse(time.Minute)
		k.want(len(notices("guest")), "1001")
	})
}

type Digest struct {
	Zone string // such as "Europe/Berlin"
	Next time.Time
}

var dailyDigest = entity.Alarm(func(d *Digest) time.Time { return d.Next },
	func(_ context.Context, tx *entity.Tx[Digest]) error {
		zone, err := time.LoadLocation(tx.State.Zone)
		if err != nil {
			return err
		}
		now := time.Now().In(zone) // counting from now skips the days of an outage
		notify.Send(tx, tx.Key(), now.Format("digest of Jan 2, 15:04"))
		next := time.Date(now.Year(), now.Month(), now.Day(), 9, 0, 0, 0, zone)
		if !next.After(now) {
			next = next.AddDate(0, 0, 1)
		}
		tx.State.Next = next
		return nil
	})

func TestRecipeDailySchedule(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		set := entity.Method[Digest, struct{}]{Kind: "digest", Name: "set"}
		state := host(k, entity.Kind[Digest]{Name: "digest", DormantAfterCall: true, Handlers: []entity.Handler[Digest]{setter(set), dailyDigest}})
		notices := inbox(k, notify)
		call(k, set, "user:42", Digest{"Europe/Berlin", time.Now()})
		elapse(time.Second)
		k.want(notices("user:42"), "[digest of Mar 25, 09:00]")
		k.want(state("user:42").Next.UTC(), "2000-03-26 07:00:00 +0000 UTC") // 23 hours later
	})
}

type Sweeper struct{ Last time.Time }

func sweepers(sweep func(key string), pinned ...string) entity.Kind[Sweeper] {
	return entity.Kind[Sweeper]{Name: "sweeper", Pinned: pinned, Handlers: []entity.Handler[Sweeper]{
		entity.Alarm(func(s *Sweeper) time.Time { return s.Last.Add(time.Minute) },
			func(_ context.Context, tx *entity.Tx[Sweeper]) error {
				if !slices.Contains(pinned, tx.Key()) {
					tx.Delete()
					return nil
				}
				tx.State.Last = time.Now()
				sweep(tx.Key())
				return nil
			}),
	}}
}

func TestRecipeRetirement(t *testing.T) {
	withRecipes(t, func(t *testing.T, k *recipeEnv) {
		runs := make(chan string, 100)
		sweep := func(key string) { runs <- key }
		earlier := startHost(t.Context(), k.node, sweepers(sweep, "old"), k.store)
		k.want(<-runs, "old")
		elapse(time.Second)
		earlier.Close()
		state := host(k, sweepers(sweep, "new"))
		elapse(150 * time.Second)
		k.want([]any{len(runs), <-runs, <-runs, <-runs}, "[3 new new new]")
		k.want(state("old").Last.IsZero(), "true")
	})
}

// A recipeEnv is one node with a store, on a fake clock.
type recipeEnv struct {
	t     *testing.T
	node  *membership.Cluster
	store entity.Store
}

// withRecipes runs test at 09:00 in Berlin, on the day before daylight saving time begins.
func withRecipes(t *testing.T, test func(*testing.T, *recipeEnv)) {
	synctest.Test(t, func(t *testing.T) {
		elapse(time.Until(time.Date(2000, time.March, 25, 8, 0, 0, 0, time.UTC)))
		test(t, &recipeEnv{t, clustertest.New(t, 1).Node("n1"), storetest.NewMemory()})
	})
}

func elapse(d time.Duration) { <-time.After(d) }

func (k *recipeEnv) want(got any, want string) {
	k.t.Helper()
	if fmt.Sprint(got) != want {
		k.t.Errorf("got %v, want %s", got, want)
	}
}

// host starts a kind, and returns a function that reads the state of a key.
func host[S any](k *recipeEnv, kind entity.Kind[S]) func(key string) S {
	kind.Store = k.store
	startHost(k.t.Context(), k.node, kind, k.store)
	return func(key string) (state S) {
		for item, err := range kind.Scan(k.t.Context(), k.node) {
			if err != nil {
				k.t.Fatal(err)
			}
			if item.Key == key {
				state = item.State
			}
		}
		return state
	}
}

// inbox hosts a method that collects its requests, and returns a function that lists those of a key.
func inbox[Req any](k *recipeEnv, m entity.Method[Req, struct{}]) func(key string) []Req {
	return host(k, entity.Kind[[]Req]{Name: m.Kind, Handlers: []entity.Handler[[]Req]{
		entity.Handle(m, func(_ context.Context, tx *entity.Tx[[]Req], req Req) (struct{}, error) {
			*tx.State = append(*tx.State, req)
			return struct{}{}, nil
		}),
	}})
}

// setter returns a handler that replaces the state with its request.
func setter[S any](m entity.Method[S, struct{}]) entity.Handler[S] {
	return entity.Handle(m, func(_ context.Context, tx *entity.Tx[S], state S) (struct{}, error) {
		*tx.State = state
		return struct{}{}, nil
	})
}

func call[Req any](k *recipeEnv, m entity.Method[Req, struct{}], key string, req Req) {
	k.t.Helper()
	if _, err := m.Call(k.t.Context(), k.node, key, req); err != nil {
		k.t.Fatal(err)
	}
}
