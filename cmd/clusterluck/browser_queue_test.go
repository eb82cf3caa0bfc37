//go:build browser

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

const markup = "<img src=x onerror=console.log(1)></td><b>\u202e\"'&amp;"

// startFailingMail runs the kind mail with three parked messages, a parked alarm, a message that keeps
// failing and a postponed one.
func startFailingMail(t *testing.T, nodes []*membership.Cluster) (repaired *atomic.Bool) {
	type mailbox struct{ Due time.Time }
	repaired = new(atomic.Bool)
	post := entity.Method[int, int]{Kind: "mail", Name: "post"}
	send := entity.Method[int, int]{Kind: "mail", Name: "send"}
	failures := map[string]error{
		"customer:1042":            errors.New("smtp: 552 mailbox is full"),
		"customer:77":              entity.RetryAfter(time.Hour),
		markup:                     errors.New("502 <script>console.log(1)</script>" + markup),
		strings.Repeat("long", 25): errors.New(strings.Repeat("unbroken", 20)),
	}
	k := entity.Kind[mailbox]{Name: "mail", Store: storetest.NewMemory(), MaxAttempts: 2, Handlers: []entity.Handler[mailbox]{
		entity.Handle(post, func(_ context.Context, tx *entity.Tx[mailbox], _ int) (int, error) {
			tx.State.Due = time.Now()
			for key := range failures {
				send.Send(tx, key, 0)
			}
			entity.Method[int, int]{Kind: "mail", Name: "fax"}.Send(tx, "customer:5", 0)
			return 0, nil
		}),
		entity.Handle(send, func(_ context.Context, tx *entity.Tx[mailbox], _ int) (int, error) {
			if repaired.Load() {
				return 0, nil
			}
			return 0, failures[tx.Key()]
		}),
		entity.Alarm(func(m *mailbox) time.Time { return m.Due }, func(context.Context, *entity.Tx[mailbox]) error {
			return errors.New("the template is missing")
		}),
	}}
	for _, c := range nodes {
		if _, err := entity.Start(t.Context(), c, k); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := post.Call(t.Context(), nodes[0], "digest:weekly", 0); err != nil {
		t.Fatal(err)
	}
	return repaired
}

// inEachLook opens a node's page in both color schemes, at the widths of a phone and of a laptop.
func inEachLook(t *testing.T, chromium context.Context, page string, check func(b *tab, look string)) {
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int64{360, 1366} {
			look := fmt.Sprintf("%s-%d", scheme, width)
			t.Run(look, func(t *testing.T) {
				b := open(t, chromium, page, scheme, width)
				check(b, look)
				if evaluate[bool](b, `!!document.querySelector('img, body script, td b, li b') || document.body.textContent.includes('\u202e')`) {
					t.Error("the page interprets markup")
				}
				b.quiet()
			})
		}
	}
}

// activate presses a button with the keyboard, once it exists.
func (b *tab) activate(selector string) {
	b.Helper()
	b.until(fmt.Sprintf(`document.querySelector(%q)`, selector), time.Minute)
	evaluate[bool](b, fmt.Sprintf(`document.querySelector(%q).focus(), true`, selector))
	b.press("\r")
}

func TestBrowserOpensTheFailuresOfAKind(t *testing.T) {
	nodes := formRing(t, "ams-1", "fra-1", "lon-1")
	repaired := startFailingMail(t, nodes[1:])
	page, err := trial.LivePage(t.Context(), nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	chromium := browser(t)
	listed := column("queue", 2) + `.join() === 'parked,parked,parked,parked,failing,postponed'`
	inEachLook(t, chromium, page, func(b *tab, look string) {
		b.until(tableRow("kinds", "mail")+`.match(/the rest in the store.*4 parked/)`, time.Minute)
		if evaluate[bool](b, `/customer|dormant/.test(document.body.textContent) || document.querySelector('#key').getBoundingClientRect().bottom > innerHeight`) {
			b.Error("the first view shows a key or a dormant count, or lacks the search for a key")
		}
		b.activate("#problems button")
		b.until(listed, time.Minute)
		rows := evaluate[string](b, `[...document.querySelectorAll('#queue tr')].map(tr => [0, 2, 4, 5].map(i => tr.cells[i].textContent).join('|')).join('\n')`)
		shown := strings.ReplaceAll(markup, "\u202e", `\u202e`)
		for _, want := range []string{
			"customer:1042|send|2|smtp: 552 mailbox is full", "digest:weekly|(alarm)|2|the template is missing",
			shown + "|send|2|502 <script>console.log(1)</script>" + shown,
		} {
			if !strings.Contains(rows, want) {
				b.Errorf("no %q in\n%s", want, rows)
			}
		}
		b.until(column("queue", 4)+`.every(age => /^[\d.]+ (s|min)$/.test(age))`, time.Minute)
		b.readable("queue-" + look)
	})

	b := open(t, chromium, page, "light", 800)
	b.activate("#kinds button")
	b.until(listed, time.Minute)
	if err := chromedp.Do(b.ctx, chromedp.Reload()); err != nil {
		t.Fatal(err)
	}
	b.until(listed, time.Minute)
	b.readable("queue-light-800")

	// The Tab key reaches a command, and selects it for copying.
	evaluate[bool](b, `document.querySelector('#close').focus(), true`)
	b.press("\t")
	b.until(`document.activeElement.matches('#queue code') && getSelection().toString().trim() === document.activeElement.textContent`, time.Minute)

	// The commands must work as they are shown.
	repaired.Store(true)
	const commands = `[...document.querySelectorAll('#queue tbody tr')].map(tr => tr.cells[6].children[tr.cells[2].textContent === 'send' ? 0 : 1].textContent)`
	for _, line := range evaluate[[]string](b, commands) {
		script(t, nodes[0], cli.ExitOK, strings.TrimPrefix(line, "clusterluck "))
	}
	b.until(`document.querySelector('#listed').textContent.startsWith('No message') && !document.querySelector('#queue').checkVisibility()`, time.Minute)
	b.activate("#close")
	b.until(`!document.querySelector('#opened').checkVisibility() && location.hash === ''`, time.Minute)
	b.quiet()
}

func TestBrowserShowsAnOutageOnce(t *testing.T) {
	const cause = "dial tcp 127.0.0.1:5432: connect: <b>connection refused"
	nodes := formRing(t, "ams-1", "fra-1", "lon-1")
	for _, c := range nodes {
		for _, kind := range []string{"customer", "mail", "order"} {
			testenv.RegisterStats(c, func() membership.EntityStats {
				return membership.EntityStats{Kind: kind, Store: true, StoreFault: cause, BacklogUnknown: true, Active: 40, Waiting: 120}
			})

			testenv.CallSibling(c, "ReportStoreFault", kind, cause)
		}
	}
	page, err := trial.LivePage(t.Context(), nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	inEachLook(t, browser(t), page, func(b *tab, look string) {
		const line = "Kinds customer, mail and order on ams-1, fra-1 and lon-1: cannot use the store: " + cause
		b.until(column("events", 3)+`.filter(kind => kind === 'store-failed').length === 1`, time.Minute)
		b.until(fmt.Sprintf(`%s.join() === %q`, problems, line), time.Minute)
		b.readable("outage-" + look)
		b.activate("#kinds button")
		b.until(`document.querySelector('#listed').textContent.startsWith('Unknown: ')`, time.Minute)
	})
}
