package pages_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

// The kinds of this file are shown in the guides under docs/entities.

var strict = entitytest.Config{Strict: true}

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
	synctest.Test(t, func(t *testing.T) {
		env := strict.Start(t, stock)
		entitytest.Call(env, reserve, "tea", Reservation{"first", 8})
		entitytest.Call(env, reserve, "tea", Reservation{"second", 8})
		wantPrinted(t, requestsTo(env, reserved, "first"), "[true]")
		wantPrinted(t, requestsTo(env, reserved, "second"), "[false]")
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
	synctest.Test(t, func(t *testing.T) {
		env := strict.Start(t, delayed)
		entitytest.Call(env, notifyLater, "1", Delayed{time.Now().Add(time.Minute), "user:42", "tea is ready"})
		env.Advance(59 * time.Second)
		wantPrinted(t, requestsTo(env, notify, "user:42"), "[]")
		env.Advance(time.Second)
		wantPrinted(t, requestsTo(env, notify, "user:42"), "[tea is ready]")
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
	synctest.Test(t, func(t *testing.T) {
		env := strict.Start(t, journals)
		for _, l := range []Line{{2, "c"}, {0, "a"}, {4, "e"}, {1, "b"}} {
			entitytest.Call(env, appendLine, "j", l)
		}
		wantPrinted(t, entitytest.State(env, journals, "j"), "{[a b c] map[4:e]}")
	})
}

var sendMail = entity.Method[string, struct{}]{Kind: "mail", Name: "send"}

func mailer(deliver func(ctx context.Context, id, text string) error) entity.Kind[int] {
	return entity.Kind[int]{Name: "mail", MaxAttempts: 5, Handlers: []entity.Handler[int]{
		entity.Handle(sendMail, func(ctx context.Context, tx *entity.Tx[int], text string) (struct{}, error) {
			return struct{}{}, deliver(ctx, tx.ID(), text)
		}),
	}}
}

var deadLetter = entity.Method[string, struct{}]{Kind: "dead", Name: "record"}

func sendOrGiveUp(deliver func(ctx context.Context, id, text string) error) entity.Handler[int] {
	return entity.Handle(sendMail, func(ctx context.Context, tx *entity.Tx[int], text string) (struct{}, error) {
		if tx.Attempt() > 5 || tx.Age() > 24*time.Hour {
			deadLetter.Send(tx, tx.Key(), text)
			return struct{}{}, nil
		}
		return struct{}{}, deliver(ctx, tx.ID(), text)
	})
}

// postMail sends one message to a kind of mail, and lets five minutes pass.
func postMail(t *testing.T, mail entity.Kind[int]) *entitytest.Env {
	post := entity.Method[string, struct{}]{Kind: "desk", Name: "post"}
	desks := entity.Kind[int]{Name: "desk", Handlers: []entity.Handler[int]{
		entity.Handle(post, func(_ context.Context, tx *entity.Tx[int], text string) (struct{}, error) {
			sendMail.Send(tx, "1", text)
			return struct{}{}, nil
		}),
	}}
	env := entitytest.Config{AllowFailures: true}.Start(t, mail, desks)
	entitytest.Call(env, post, "desk", "hello")
	env.Advance(5 * time.Minute)
	return env
}

func TestRecipeMaxAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		env := postMail(t, mailer(func(context.Context, string, string) error {
			attempts++
			return errors.New("mailbox full")
		}))
		env.Advance(24 * time.Hour)
		wantPrinted(t, attempts, "5")
	})
}

func TestRecipeDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		handler := sendOrGiveUp(func(context.Context, string, string) error {
			attempts++
			return errors.New("mailbox full")
		})
		env := postMail(t, entity.Kind[int]{Name: "mail", Handlers: []entity.Handler[int]{handler}})
		wantPrinted(t, requestsTo(env, deadLetter, "1"), "[hello]")
		wantPrinted(t, attempts, "5")
	})
}

type Payment struct {
	Cents int
	Next  time.Time // zero once it is paid
}

var pay = entity.Method[int, struct{}]{Kind: "payment", Name: "pay"}

func payments(charge func(ctx context.Context, key string, cents int) error) entity.Kind[Payment] {
	return entity.Kind[Payment]{Name: "payment", Handlers: []entity.Handler[Payment]{
		entity.Handle(pay, func(_ context.Context, tx *entity.Tx[Payment], cents int) (struct{}, error) {
			if tx.State.Cents == 0 {
				*tx.State = Payment{Cents: cents, Next: time.Now()}
			}
			return struct{}{}, nil
		}),
		entity.Alarm(func(p *Payment) time.Time { return p.Next },
			func(ctx context.Context, tx *entity.Tx[Payment]) error {
				p := tx.State
				p.Next = time.Time{}
				if err := charge(ctx, tx.Key(), p.Cents); err != nil {
					p.Next = time.Now().Add(10 * time.Minute)
				}
				return nil
			}),
	}}
}

func TestRecipePayment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []string
		kind := payments(func(_ context.Context, key string, _ int) error {
			keys = append(keys, key)
			if len(keys) < 2 {
				return errors.New("declined")
			}
			return nil
		})
		env := entitytest.Start(t, kind)
		entitytest.Call(env, pay, "order:1", 350)
		env.Advance(24 * time.Hour)
		payment := entitytest.State(env, kind, "order:1")
		wantPrinted(t, keys, "[order:1 order:1]")
		wantPrinted(t, payment.Next.IsZero(), "true")
	})
}

type Digest struct {
	Zone         string // such as "Europe/Berlin"
	Hour, Minute int
	Next         time.Time
}

var dailyDigest = entity.Alarm(func(d *Digest) time.Time { return d.Next },
	func(_ context.Context, tx *entity.Tx[Digest]) error {
		zone, err := time.LoadLocation(tx.State.Zone)
		if err != nil {
			return err
		}
		now := time.Now().In(zone) // counting from now skips the days of an outage
		notify.Send(tx, tx.Key(), now.Format("digest of Jan 2, 15:04"))
		tx.State.Next = nextDaily(now, tx.State.Hour, tx.State.Minute)
		return nil
	})

// nextDaily returns the first time after now at which the job of a day is due, in the zone of now.
func nextDaily(now time.Time, hour, minute int) time.Time {
	for day := now.Day(); ; day++ {
		next := time.Date(now.Year(), now.Month(), day, hour, minute, 0, 0, now.Location())
		// If the clocks skip that time, Date may return an earlier one. Run at the end of the gap.
		wanted := time.Date(now.Year(), now.Month(), day, hour, minute, 0, 0, time.UTC)
		if next.Format(time.DateTime) < wanted.Format(time.DateTime) {
			_, next = next.ZoneBounds()
		}
		if next.After(now) {
			return next
		}
	}
}

func TestRecipeDailySchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		digests := entity.Kind[Digest]{Name: "digest", Handlers: []entity.Handler[Digest]{dailyDigest}}
		env := strict.Start(t, digests)

		// This is 09:00 in Berlin, on the day before daylight saving time begins.
		entitytest.Seed(env, digests, "user:42", Digest{"Europe/Berlin", 9, 0, time.Date(2000, time.March, 25, 8, 0, 0, 0, time.UTC)})
		env.AdvanceToAlarm()
		wantPrinted(t, env.NextAlarm().UTC(), "2000-03-26 07:00:00 +0000 UTC") // 23 hours later
		env.AdvanceToAlarm()
		wantPrinted(t, requestsTo(env, notify, "user:42"), "[digest of Mar 25, 09:00 digest of Mar 26, 09:00]")
	})
}

// In each of these zones, the clocks skip or repeat 00:30, 01:30 or 02:30.
func TestRecipeDailyScheduleRunsOnceEachDay(t *testing.T) {
	for _, name := range []string{"America/New_York", "Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Africa/Cairo"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, hour := range []int{0, 1, 2, 9} {
			at := time.Date(2026, time.January, 1, hour, 30, 0, 0, zone)
			for day := 2; day <= 365; day++ {
				at = nextDaily(at, hour, 30)
				late := at.Hour()*60 + at.Minute() - (hour*60 + 30)
				if at.YearDay() != day || late < 0 || late > 60 {
					t.Fatalf("in %s, run %d for %02d:30 is at %v", name, day, hour, at)
				}
			}
		}
	}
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
	synctest.Test(t, func(t *testing.T) {
		var runs []string
		kind := sweepers(func(key string) { runs = append(runs, key) }, "new")
		env := entitytest.Start(t, kind)
		entitytest.Seed(env, kind, "old", Sweeper{Last: time.Now()}) // an earlier release pinned it
		env.Advance(150 * time.Second)
		wantPrinted(t, runs, "[new new new]")
		wantPrinted(t, entitytest.State(env, kind, "old").Last.IsZero(), "true")
	})
}

// requestsTo returns the requests of the messages to one key.
func requestsTo[Req any](env *entitytest.Env, m entity.Method[Req, struct{}], key string) (requests []Req) {
	for _, sent := range entitytest.Sent(env, m) {
		if sent.Key == key {
			requests = append(requests, sent.Request)
		}
	}
	return requests
}

// wantPrinted checks the default format of a value.
func wantPrinted(t *testing.T, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
