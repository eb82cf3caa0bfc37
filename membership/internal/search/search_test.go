package search_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/search"
)

const tick = 10 * time.Millisecond

// A reply is the outcome of an attempt, and the time that it takes.
type reply struct {
	search.Outcome
	after time.Duration
}

var (
	itself  = reply{search.Outcome{Self: true, Err: errors.New("this node")}, tick}
	refused = reply{search.Outcome{Err: errors.New("refused")}, tick}
	silent  = reply{search.Outcome{Err: errors.New("timeout")}, 5 * time.Second}
)

// member is the reply of a node that advertises its ID as its address.
func member(id string) reply {
	return reply{search.Outcome{Node: id, Rec: &liveness.Rec{Node: id, Addr: id}}, tick}
}

// A driver runs the search of the node at the address "me".
type driver struct {
	*search.Machine
	now     time.Time
	replies []reply // of the next attempts; the last one repeats
	ends    map[time.Time][]func()
	dialed  []string
}

func newDriver(newcomer bool, replies ...reply) *driver {
	now := time.Unix(0, 0)
	m := search.New(now, search.Config{Addr: "me", Newcomer: newcomer, Period: time.Second})
	return &driver{Machine: m, now: now, replies: replies, ends: make(map[time.Time][]func())}
}

func (d *driver) lookUp(addrs ...string) {
	d.Found(search.Lookup{Addrs: addrs, Complete: true, Resolved: true})
}

func (d *driver) pass(length time.Duration) {
	for range length / tick {
		for _, end := range d.ends[d.now] {
			end()
		}
		if d.NeedsFilter(d.now) {
			d.SetFilter(replica.SeedFilter{})
		}
		if a, ok := d.Next(d.now); ok {
			d.start(a)
		}
		d.now = d.now.Add(tick)
	}
}

func (d *driver) start(a search.Attempt) {
	r := d.replies[min(len(d.dialed), len(d.replies)-1)]
	d.dialed = append(d.dialed, a.Addr)
	end := d.now.Add(r.after)
	d.ends[end] = append(d.ends[end], func() {
		if r.Err == nil {
			d.NoteContact(d.now)
		}
		d.Finish(d.now, a, r.Outcome)
	})
}

func TestWhichAddressesAreSampled(t *testing.T) {
	tests := []struct {
		name     string
		newcomer bool
		addr     string
		replies  []reply
		dials    int
		ownAlias string
	}{
		{"the advertised address", true, "me", []reply{itself}, 1, ""},
		{"a member's own address", true, "a", []reply{member("a")}, 2, ""}, // again after the first contact
		{"a dead address", true, "lb", []reply{refused}, 1, ""},
		{"an alias of this node", true, "lb", []reply{itself}, 25, "lb"},
		{"an alias of another newcomer", true, "lb", []reply{member("a")}, 26, ""},
		{"an alias with dead backends", true, "lb", []reply{itself, refused, silent, itself}, 25, "lb"},
		{"an alias that has stopped answering", true, "lb", []reply{itself, refused}, 25, ""},
		{"a restarted member finds itself", false, "lb", []reply{itself}, 25, "lb"},
		{"a restarted member finds another", false, "lb", []reply{itself, itself, member("a")}, 3, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d := newDriver(tt.newcomer, tt.replies...)
			d.lookUp(tt.addr)
			d.pass(10 * time.Second)
			if len(d.dialed) != tt.dials || d.OwnAlias(d.now) != tt.ownAlias {
				t.Errorf("got %d dials and the alias %q, want %d and %q", len(d.dialed), d.OwnAlias(d.now), tt.dials, tt.ownAlias)
			}

			d.lookUp(tt.addr)
			d.pass(10 * time.Second)
			if later := len(d.dialed) - tt.dials; later != 1 {
				t.Errorf("a later lookup causes %d dials, want 1", later)
			}
		})
	}
}

func TestWhenANodeHasJoined(t *testing.T) {
	tests := []struct {
		name    string
		lookUp  time.Duration // when the seed resolves
		replies []reply
		want    time.Duration
	}{
		{"alone, after the grace period", 0, []reply{itself}, 5 * time.Second},
		{"alone, beside a silent backend", 0, []reply{itself, silent, itself}, 5 * time.Second},
		{"alone and late, after the samples", time.Minute, []reply{itself}, time.Minute + 26*tick},
		{"alone and late, beside a silent backend", time.Minute, []reply{itself, silent, itself}, 62*time.Second + tick},
		{"with a newcomer, after the samples", 0, []reply{member("a")}, 27 * tick},
		{"with a newcomer, after a slow sample", 0, []reply{member("a"), itself, silent, itself}, 5*time.Second + 3*tick},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d := newDriver(true, tt.replies...)
			d.pass(tt.lookUp)
			d.lookUp("lb")
			d.pass(tt.want - tt.lookUp - tick)
			if !d.Joining(d.now, !d.Reached(), 1) {
				t.Errorf("the node has joined before %v", tt.want)
			}
			d.pass(tick)
			if d.Joining(d.now, !d.Reached(), 1) {
				t.Errorf("the node has not joined after %v", tt.want)
			}
		})
	}
}

func TestSamplesEndEarly(t *testing.T) {
	for name, end := range map[string]func(*driver){
		"an established member's ring has arrived": (*driver).Vouch,
		"the address is no longer listed":          func(d *driver) { d.lookUp() },
		"the node stays out":                       func(d *driver) { d.SetFilter(replica.NoSeeds()) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(true, member("a"), itself)
			d.lookUp("lb")
			d.pass(5 * tick)
			end(d)
			d.pass(time.Second)
			if len(d.dialed) != 5 || d.Searching(d.now) {
				t.Errorf("got %d dials, and Searching = %v; want 5 and false", len(d.dialed), d.Searching(d.now))
			}
		})
	}
}

// A name may list every member by an alias. The first start of a cluster must not multiply those dials.
func TestAliasesShareTheSamples(t *testing.T) {
	d := newDriver(true, itself)
	d.lookUp("x", "y", "z")
	d.pass(time.Second)
	if got, want := strings.Join(d.dialed, ""), strings.Repeat("xyz", 9); got != want {
		t.Errorf("dialed %s, want %s", got, want)
	}
}

func TestLookupsHurryAfterAContactThroughAnAlias(t *testing.T) {
	for addr, want := range map[string]bool{"a": false, "lb": true} {
		d := newDriver(true, member("a"))
		d.lookUp(addr)
		d.pass(15 * time.Second)
		if before, after := d.Hurry(d.now, false), d.Hurry(d.now.Add(tick), false); before != want || after {
			t.Errorf("%s: Hurry = %v before the limit and %v after it, want %v and false", addr, before, after, want)
		}
	}
}

func TestReferralIsFollowedFirstAndOnce(t *testing.T) {
	refers := reply{search.Outcome{Node: "out", Err: &effect.Referral{Addr: "r"}}, tick}
	d := newDriver(true, refers, refers, refused)
	d.lookUp("a", "b")
	d.pass(time.Second)
	if want := []string{"a", "r", "b"}; !slices.Equal(d.dialed, want) {
		t.Errorf("dialed %v, want %v", d.dialed, want)
	}
}

func TestOnlyAnotherNodeMakesALoneNodeUnready(t *testing.T) {
	rejects := reply{search.Outcome{Node: "other", Err: effect.ErrOtherRing}, tick}
	d := newDriver(true, itself)
	d.lookUp("lb")
	d.pass(10 * time.Second)
	for _, r := range []reply{refused, silent, itself, refused, rejects} {
		d.replies = []reply{r}
		d.lookUp("lb")
		d.pass(10 * time.Second)
		if got, want := d.Joining(d.now, true, 1), r.Node != ""; got != want {
			t.Errorf("after %q, Joining = %t, want %t", r.Err, got, want)
		}
	}
}
