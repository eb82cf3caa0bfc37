package permit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

type link struct{ closed bool }

func (l *link) Closed() bool { return l.closed }

func TestWalletRules(t *testing.T) {
	tests := []struct {
		name, steps string
		usable      bool
		flush       string // the result of a revocation after the steps
	}{
		{"no permit", "", false, "[] true"},
		{"unanswered", "ask", false, "[] true"},
		{"granted", "ask grant use sent", true, "[s] true"},
		{"a cast is being sent", "ask grant use", true, "[s] false"},
		{"revoked", "ask grant use sent revoke", false, "[s] true"},
		{"flushed", "ask grant use sent revoke flushed", false, "[] true"},
		{"a revocation overtakes the grant", "ask revoke grant", false, "[] true"},
		{"granted again during a flush", "ask grant revoke ask grant use sent flushed", true, "[s] true"},
		{"the link has ended", "ask grant use sent close", false, "[s] true"},
		{"another link has opened", "ask grant use sent relink", false, "[s] true"},
		{"the same link is reviewed", "ask grant review", true, "[] true"},
		{"the request opens the link", "ask review grant", true, "[] true"},
	}
	play := func(steps string) *Wallet {
		w, l := new(Wallet), new(link)
		var asked, used, revoked Ticket
		actions := map[string]func(){
			"ask":     func() { asked, _ = w.Ask("p", "m") },
			"grant":   func() { w.Granted(asked, l) },
			"use":     func() { used, _ = w.Use("p", "m", "s") },
			"sent":    func() { used.Sent() },
			"revoke":  func() { revoked, _, _ = w.Revoke("p", "m") },
			"flushed": func() { w.Flushed(revoked) },
			"close":   func() { l.closed = true },
			"relink":  func() { w.Linked("m", new(link)) },
			"review":  func() { w.Linked("m", l) },
		}
		for step := range strings.FieldsSeq(steps) {
			actions[step]()
		}
		return w
	}
	for _, tt := range tests {
		if _, ref := play(tt.steps).Use("p", "m", "s"); (ref == "s@m") != tt.usable {
			t.Errorf("%s: Use = %q, want usable: %t", tt.name, ref, tt.usable)
		}
		if _, servers, ok := play(tt.steps).Revoke("p", "m"); fmt.Sprint(servers, ok) != tt.flush {
			t.Errorf("%s: Revoke = %v, %t, want %s", tt.name, servers, ok, tt.flush)
		}
	}
}

func TestPermitIsFullAtMaxServers(t *testing.T) {
	var w Wallet
	ticket, _ := w.Ask("p", "m")
	w.Granted(ticket, Local{})
	for i := range MaxServers + 1 {
		_, full := w.Ask("p", "m")
		_, ref := w.Use("p", "m", fmt.Sprint(i))
		if want := i == MaxServers; full != want || (ref == "") != want {
			t.Fatalf("with %d names, full = %t and Use = %q", i, full, ref)
		}
	}
}

func gone(g *Grant) bool { return g.Link.Closed() }

func TestLedgerRules(t *testing.T) {
	tests := []struct {
		name, steps string
		grants      int
	}{
		{"not registered", "add", 0},
		{"registered", "register add add", 1},
		{"drained", "register drain add", 0},
		{"a grant outlasts the registration", "register add drain", 1},
		{"settled", "register add list settle", 0},
		{"granted again during a revocation", "register add list add settle", 1},
		{"suspended", "register suspend add", 0},
		{"the suspension has expired", "register suspend wait add", 1},
		{"drained by an operator", "register withdraw register add", 0},
		{"resumed", "register withdraw resume add", 1},
		{"closed", "register close resume add", 0},
	}
	for _, tt := range tests {
		var l Ledger
		var listed []*Grant
		now := time.Unix(1e9, 0)
		actions := map[string]func(){
			"register": func() { l.SetRegistered("p", true) },
			"drain":    func() { l.SetRegistered("p", false) },
			"add":      func() { l.Add(now, &Grant{"p", "sender", Local{}}, gone) },
			"list":     func() { listed = l.Grants("") },
			"settle":   func() { l.Settle(listed[0]) },
			"suspend":  func() { l.Suspend(now.Add(time.Second)) },
			"withdraw": func() { l.SetDrained(true) },
			"resume":   func() { l.SetDrained(false) },
			"close":    l.Close,
			"wait":     func() { now = now.Add(time.Second) },
		}
		for step := range strings.FieldsSeq(tt.steps) {
			actions[step]()
		}
		if got := len(l.Grants("p")); got != tt.grants || len(l.Grants("other")) > 0 {
			t.Errorf("%s: got %d grants, want %d, and none of another pool", tt.name, got, tt.grants)
		}
	}
}

func TestShortLivedPeersAreForgotten(t *testing.T) {
	var l Ledger
	var w Wallet
	l.SetRegistered("p", true)
	for i := range 10_000 {
		id, conn := fmt.Sprint(i), new(link)
		l.Add(time.Unix(1e9, 0), &Grant{"p", id, conn}, gone)
		ticket, _ := w.Ask("p", id)
		w.Granted(ticket, conn)
		conn.closed = i > 0
		if len(l.grants) > 40 || len(w.permits) > 40 {
			t.Fatalf("after %d peers, there are %d grants and %d permits", i, len(l.grants), len(w.permits))
		}
	}

	_, ref := w.Use("p", "0", "s")
	if ref == "" || !slices.ContainsFunc(l.Grants("p"), func(g *Grant) bool { return g.Sender == "0" }) {
		t.Error("the peer that remains was forgotten")
	}
}
