package storetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// Alarm times that are past and future by the clock of any store, and of a synctest bubble.
var (
	past   = time.Date(1990, 1, 2, 3, 4, 5, 6000, time.UTC)
	future = time.Date(2990, 1, 2, 3, 4, 5, 6000, time.UTC)
)

// A script runs a sequence of steps on a TxStore, and keeps the first failure.
type script struct {
	ctx     context.Context
	store   entity.TxStore
	records map[name]entity.Record // what the store must hold
	err     error
}

func newScript(ctx context.Context, s entity.TxStore) *script {
	return &script{ctx: ctx, store: s, records: make(map[name]entity.Record)}
}

func (s *script) want(ok bool, format string, args ...any) bool {
	if !ok && s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
	return s.err == nil
}

// commit applies c at the key's current version.
func (s *script) commit(c entity.Commit) {
	n := name{c.Kind, c.Key}
	c.Old = s.records[n].Version
	version, err := s.store.Commit(s.ctx, c)
	s.want(err == nil && version > c.Old, "key %q: Commit at version %d: got version %d and error %v", c.Key, c.Old, version, err)
	s.records[n] = entity.Record{State: bytes.Clone(c.State), Meta: bytes.Clone(c.Meta), Version: version}
	s.verify(n)
}

func (s *script) swap(n name, state string) {
	r := s.records[n]
	version, err := s.store.Swap(s.ctx, n.kind, n.key, r.Version, []byte(state))
	s.want(err == nil && version > r.Version, "key %q: Swap at version %d: got version %d and error %v", n.key, r.Version, version, err)
	s.records[n] = entity.Record{State: []byte(state), Meta: r.Meta, Version: version}
	s.verify(n)
}

// refuse expects c to fail with want, and to leave the record as it was.
func (s *script) refuse(why string, c entity.Commit, want error) {
	_, err := s.store.Commit(s.ctx, c)
	s.want(errors.Is(err, want), "%s: got error %v from Commit, want %v", why, err, want)
	s.verify(name{c.Kind, c.Key})
}

func (s *script) verify(n name) {
	want := s.records[n]
	got, err := s.store.Fetch(s.ctx, n.kind, n.key)
	s.want(err == nil && bytes.Equal(got.State, want.State) && bytes.Equal(got.Meta, want.Meta) && got.Version == want.Version,
		"key %q: Fetch: got %.20q, meta %.20q, version %d and error %v, want %.20q, %.20q and %d",
		n.key, got.State, got.Meta, got.Version, err, want.State, want.Meta, want.Version)
	clear(got.State) // the caller owns them
	clear(got.Meta)
	state, version, err := s.store.Load(s.ctx, n.kind, n.key)
	s.want(err == nil && bytes.Equal(state, want.State) && version == want.Version,
		"key %q: Load: got %.20q, version %d and error %v, want %.20q and %d", n.key, state, version, err, want.State, want.Version)
}

func (s *script) alarm(key string, at time.Time) {
	s.commit(entity.Commit{Kind: "kind", Key: key, State: []byte{1}, SetAlarm: true, Alarm: at})
}

func (s *script) send(messages ...entity.Message) {
	s.commit(entity.Commit{Kind: "sender", Key: "sender", Send: messages})
}

// claim expects the rows for the given sorted keys, and returns them in that order.
func (s *script) claim(when string, limit int, keys ...string) []entity.Message {
	rows, err := s.store.Claim(s.ctx, "kind", limit)
	slices.SortFunc(rows, func(a, b entity.Message) int { return cmp.Compare(a.Key, b.Key) })
	return s.rows(when+": Claim", rows, err, keys)
}

func (s *script) rows(what string, rows []entity.Message, err error, keys []string) []entity.Message {
	var got []string
	for _, m := range rows {
		got = append(got, m.Key)
	}
	if !s.want(err == nil && slices.Equal(got, keys), "%s: got keys %q and error %v, want %q", what, got, err, keys) {
		return make([]entity.Message, len(keys))
	}
	return rows
}

func (s *script) backlog(when string, messages, alarms int) entity.Backlog {
	b, err := s.store.Backlog(s.ctx, "kind")
	s.want(err == nil && b.Messages == messages && b.LateAlarms == alarms,
		"%s: Backlog: got %+v and error %v, want %d messages and %d late alarms", when, b, err, messages, alarms)
	return b
}

func message(n int, key string) entity.Message {
	return entity.Message{ID: messageID(n), Kind: "kind", Key: key, Method: "method", Body: []byte(strconv.Itoa(n))}
}

func messageID(n int) string { return fmt.Sprintf("%032x", n) }

// checkRecords mixes Commit and Swap on keys that each of them created.
func checkRecords(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	s.swap(name{"kind", "swapped"}, "first")
	for _, key := range []string{"swapped", "committed", "a\x00\xff'\"\\"} {
		s.verify(name{"kind", key})
		for _, c := range []entity.Commit{
			{Meta: []byte("meta\x00\xff")}, {State: noise(maxState), Meta: noise(maxState / 2)}, {State: []byte{0}}, {},
		} {
			c.Kind, c.Key = "kind", key
			s.commit(c)
			clear(c.State) // the store must not retain them
			clear(c.Meta)
			s.swap(name{"kind", key}, "swapped")
			s.swap(name{"kind", key}, "")
		}
	}
	return s.err
}

// checkAtomicity makes commits fail on each condition, and looks for their other effects.
func checkAtomicity(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	s.send(message(1, "old"), message(2, "new"), message(3, "other"))
	s.alarm("old", past)
	alarm := s.claim("after setting an alarm", 1, "old")[0]
	for i, key := range []string{"old", "new"} {
		id, version := messageID(i+1), s.records[name{"kind", key}].Version
		c := entity.Commit{Kind: "kind", Key: key, State: []byte("new"), SetAlarm: true, Send: []entity.Message{message(9, "next")}}
		for _, c.Alarm = range []time.Time{past, {}} {
			for _, c.Old = range []uint64{version - 1, version + 1, math.MaxInt64, math.MaxUint64} {
				c.Consume = []string{id}
				s.refuse("wrong version", c, entity.ErrConflict)
			}
			c.Old = version
			for why, other := range map[string]string{
				"missing": messageID(8), "repeated": id, "another key's": messageID(3), "an alarm's": alarm.ID, "malformed": "\x00\xff\"",
			} {
				c.Consume = []string{id, other}
				s.refuse(why+" ID in Consume", c, entity.ErrConflict)
			}
			s.backlog("after conflicts", 3, 1)
		}
	}
	for i, key := range []string{"old", "new"} {
		c := entity.Commit{Kind: "kind", Key: key, Consume: []string{messageID(i + 1)}}
		s.commit(c)
		c.Old = s.records[name{"kind", key}].Version
		s.refuse("second delivery", c, entity.ErrConflict)
	}
	s.backlog("after consuming two of three messages", 1, 1)
	return s.err
}

func checkInvalidCommits(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	s.send(message(1, "key"))
	noMethod, badID := message(3, "key"), message(3, "key")
	noMethod.Method, badID.ID = "", "3"
	for why, m := range map[string]entity.Message{
		"queued ID": message(1, "other"), "repeated ID": message(2, "other"), "no method": noMethod, "short ID": badID,
	} {
		c := entity.Commit{Kind: "kind", Key: "key", SetAlarm: true, Alarm: past, Send: []entity.Message{message(2, "key"), m}}
		s.refuse(why+" in Send", c, entity.ErrStore)
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	_, commit := store.Commit(canceled, entity.Commit{Kind: "kind", Key: "canceled"})
	_, fetch := store.Fetch(canceled, "kind", "key")
	_, claim := store.Claim(canceled, "kind", 1)
	_, backlog := store.Backlog(canceled, "kind")
	for method, err := range map[string]error{"Commit": commit, "Fetch": fetch, "Claim": claim, "Backlog": backlog} {
		s.want(errors.Is(err, context.Canceled), "got error %v from %s, want %v", err, method, context.Canceled)
	}
	s.backlog("after invalid commits", 1, 0)
	return s.err
}

func checkAlarms(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	s.alarm("cleared", past)
	s.alarm("cleared", time.Time{})
	s.alarm("never set", time.Time{})
	s.alarm("postponed", past)
	s.alarm("postponed", future)
	s.alarm("beyond the range", time.Unix(1<<60, 0))
	s.commit(entity.Commit{Kind: "other", Key: "kept", SetAlarm: true, Alarm: past})
	s.commit(entity.Commit{Kind: "kind", Key: "without SetAlarm", Alarm: past})
	s.claim("with no alarm due", 10)

	s.alarm("kept", past.Add(-999)) // rounds up
	s.commit(entity.Commit{Kind: "kind", Key: "kept"})
	s.swap(name{"kind", "kept"}, "swapped")
	s.alarm("before the range", time.Unix(-1<<40, 0))
	s.claim("with a limit of 0", 0)
	first := s.claim("with a limit of 1", 1, "before the range")[0]
	s.want(first.Created.Equal(time.Unix(0, 0)), "got an alarm at %v, want it clamped to 1970", first.Created)
	s.alarm("before the range", time.Time{})

	m := s.claim("after writes that keep the alarm", 10, "kept")[0]
	s.want(m.ID != "" && m.ID != first.ID && m.Kind == "kind" && m.Method == "" && len(m.Body) == 0 && m.Created.Equal(past) && m.Attempts == 1,
		"got alarm %+v, want its own ID, no method, the time %v and 1 attempt", m, past)
	s.alarm("kept", past)
	again := s.claim("after replacing a claimed alarm", 10, "kept")[0]
	s.want(again.ID == m.ID && again.Attempts == 1, "got alarm %+v, want ID %s and 1 attempt", again, m.ID)
	return s.err
}

// checkDelivery follows a message from its sender to its first claim.
func checkDelivery(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	sent, empty := message(1, "b\x00\xff"), message(2, "c")
	sent.Method, sent.Body, sent.Attempts, sent.Created, sent.Due = "m\x00\xff\"", noise(maxState), 7, past, past
	empty.Body = nil
	s.alarm("a", past)
	start := time.Now()
	s.claim("with one alarm", 10, "a")
	s.send(sent, empty)
	clear(sent.Body)
	early, err := store.Claim(ctx, "kind", 10)
	if time.Since(start) >= time.Second && len(early) > 0 {
		return cmp.Or(s.err, err) // the store was too slow for the rest to prove anything
	}
	s.rows("right after a claim and a send: Claim", early, err, nil)

	<-time.After(2*time.Second + 50*time.Millisecond)
	rows := s.claim("after 2 seconds", 10, "a", sent.Key, "c")
	alarm, m := rows[0], rows[1]
	s.want(m.ID == sent.ID && m.Kind == sent.Kind && m.Method == sent.Method && bytes.Equal(m.Body, noise(maxState)) && len(rows[2].Body) == 0,
		"got message %s for %q with method %q and %d bytes, want it as sent", m.ID, m.Kind, m.Method, len(m.Body))
	s.want(m.Attempts == 1 && alarm.Attempts == 2, "got %d and %d attempts, want 1 and 2", m.Attempts, alarm.Attempts)
	s.want(m.Created.After(past) && m.Due.Sub(m.Created) >= 3*time.Second, "got a message created at %v and postponed to %v", m.Created, m.Due)
	s.want(alarm.Due.Sub(m.Due).Round(time.Second) == time.Second, "a second claim postponed by %v more than a first, want 1s", alarm.Due.Sub(m.Due))
	b := s.backlog("after a claim", 2, 1)
	s.want(b.OldestMessage >= 2*time.Second && b.OldestMessage < time.Since(start)+time.Second, "got a message age of %v after 2s", b.OldestMessage)
	return s.err
}

// checkLargeClaims expects a claim to end at 4 MiB, and to leave the remaining messages due.
func checkLargeClaims(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	for i, key := range []string{"a", "b", "c", "d", "e"} {
		m := message(i, key)
		m.Body = make([]byte, maxState)
		s.send(m)
	}
	<-time.After(2*time.Second + 50*time.Millisecond)
	s.claim("with 5 MiB due", 10, "a", "b", "c", "d")
	rest := s.claim("after a full claim", 1, "e")[0]
	s.want(rest.Attempts == 1, "got %d attempts of a message that was claimed once", rest.Attempts)
	return s.err
}

func checkBacklog(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	other := message(3, "key")
	other.Kind = "other"
	s.send(other)
	s.alarm("future", future)
	b := s.backlog("with no work", 0, 0)
	s.want(b == entity.Backlog{}, "got %+v for a kind with no work", b)
	s.send(message(1, "key"), message(2, "key"))
	s.alarm("old", past)
	s.alarm("older", past.AddDate(-1, 0, 0))
	s.alarm("oldest", past.AddDate(-2, 0, 0))
	s.claim("with three alarms", 1, "oldest")
	b = s.backlog("with work", 2, 3)
	const day = 24 * time.Hour // for the store's clock
	want := time.Since(past.AddDate(-2, 0, 0))
	s.want((b.OldestAlarm-want).Abs() < day && b.OldestMessage < day, "got %+v, want new messages, and an alarm that is %v late", b, want)
	return s.err
}

// checkConcurrentCommits runs valid, conflicting and invalid commits at the same time, so that
// a store that batches them must give each its own result. Writers race in pairs for one message.
func checkConcurrentCommits(ctx context.Context, store entity.TxStore) error {
	const rounds, pairs = 10, writers/2 - 1
	s := newScript(ctx, store)
	s.send(message(0, "taken"))
	for round := range rounds {
		id := func(writer int) int { return 1 + round*writers + writer }
		for pair := range pairs {
			s.send(message(id(pair)+1000, strconv.Itoa(pair)))
		}
		var mu sync.Mutex
		before, won := maps.Clone(s.records), 0
		err := concurrently(func(i int) error {
			n, pair := name{"kind", strconv.Itoa(i / 2)}, i/2
			c := entity.Commit{Kind: n.kind, Key: n.key, Old: before[n].Version, State: []byte{byte(i)}, Meta: make([]byte, i)}
			c.Send, c.Consume = []entity.Message{message(id(i), "next")}, []string{messageID(id(pair) + 1000)}
			want := entity.ErrConflict
			if pair == pairs && i%2 == round%2 {
				c.Send, c.Consume, want = []entity.Message{message(0, "taken")}, nil, entity.ErrStore
			}
			version, err := store.Commit(ctx, c)
			if errors.Is(err, want) {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			s.records[n], won = entity.Record{State: c.State, Meta: c.Meta, Version: version}, won+1
			return err
		})
		s.want(err == nil && won == pairs, "got %d successful commits and error %v, want %d", won, err, pairs)
		for pair := range pairs + 1 {
			s.verify(name{"kind", strconv.Itoa(pair)})
		}
		s.backlog("after concurrent commits", 1+(round+1)*pairs, 0)
	}
	return s.err
}

func checkConcurrentClaims(ctx context.Context, store entity.TxStore) error {
	const alarms = 10 * writers
	s := newScript(ctx, store)
	for i := range alarms {
		s.alarm(strconv.Itoa(i), past)
	}
	var mu sync.Mutex
	attempts := make(map[string][]int) // a slow store may return a row again, but as a later attempt
	err := concurrently(func(int) error {
		for range alarms {
			rows, err := store.Claim(ctx, "kind", 3)
			if err != nil || len(rows) == 0 {
				return err
			}
			mu.Lock()
			for _, m := range rows {
				s.want(!slices.Contains(attempts[m.Key], m.Attempts), "two claims returned attempt %d of key %s", m.Attempts, m.Key)
				attempts[m.Key] = append(attempts[m.Key], m.Attempts)
			}
			mu.Unlock()
		}
		return nil
	})
	s.want(err == nil && len(attempts) == alarms, "claimed %d of %d alarms, with error %v", len(attempts), alarms, err)
	return s.err
}

func checkQueueAdmin(ctx context.Context, store interface {
	entity.TxStore
	entity.QueueAdmin
}) error {
	s := newScript(ctx, store)
	pending := func(when string, limit int, keys ...string) []entity.Message {
		rows, err := store.Pending(ctx, "kind", limit)
		return s.rows(when+": Pending", rows, err, keys)
	}
	edit := func(name string, f func(context.Context, string) (bool, error), id string, want bool) {
		found, err := f(ctx, id)
		s.want(err == nil && found == want, "%s(%q) = %v, %v, want %v", name, id, found, err, want)
	}
	s.alarm("future", past)
	futureID := s.claim("with one alarm", 1, "future")[0].ID
	s.alarm("future", future)
	s.send(message(1, "message"))
	s.alarm("late", past)
	s.alarm("later", past.Add(-time.Hour))
	pending("with a limit of 0", 0)
	pending("with a limit of 1", 1, "later")
	rows := pending("with three rows", 10, "later", "late", "message")
	m := rows[2]
	s.want(m.ID == messageID(1) && m.Kind == "kind" && m.Method == "method" && string(m.Body) == "1" && m.Attempts == 0 &&
		m.Due.Sub(m.Created) == 2*time.Second, "got %+v, want the message as sent, due after 2s", m)

	edit("Drop", store.Drop, rows[0].ID, true)
	for range 2 {
		for _, id := range []string{rows[1].ID, m.ID, futureID} {
			edit("Retry", store.Retry, id, true)
		}
		for _, m := range s.claim("after Retry", 10, "late", "message") {
			s.want(m.Attempts == 1, "got %d attempts after Retry and Claim, want 1", m.Attempts)
		}
	}
	edit("Drop", store.Drop, m.ID, true)
	for _, id := range []string{m.ID, "", "%", "\x00\xff"} {
		edit("Retry", store.Retry, id, false)
		edit("Drop", store.Drop, id, false)
	}
	s.refuse("dropped message", entity.Commit{Kind: "kind", Key: m.Key, Consume: []string{m.ID}}, entity.ErrConflict)
	pending("after Drop", 10, "late")
	return s.err
}

func checkScan(ctx context.Context, store interface {
	entity.Store
	entity.Scanner
}) error {
	// Each key also has a deleted neighbor, and a namesake in another kind. A scan must return
	// neither.
	want := map[string][]byte{"": {1}, "a\x00": {2}, "a\x00\xff": {3}}
	for i := range 20 {
		want[strconv.Itoa(i)] = noise(1 + i%2*(maxState-1))
	}
	for key, state := range want {
		kept, deleted, other := cell{store, "kind", key, nil, 0}, cell{store, "kind", "deleted" + key, nil, 0}, cell{store, "kind2", key, nil, 0}
		if err := cmp.Or(kept.write(ctx, state), deleted.write(ctx, []byte{1}), deleted.write(ctx, nil), other.write(ctx, []byte{9})); err != nil {
			return err
		}
	}

	if _, _, err := store.Scan(ctx, "kind", "", 0); err == nil {
		return errors.New("got no error from Scan with a limit of 0")
	}

	// At any page size, a scan returns each key exactly once.
	for _, limit := range []int{1, 7, len(want), math.MaxInt} {
		left := maps.Clone(want)
		for cursor, pages := "", 0; pages == 0 || cursor != ""; pages++ {
			page, next, err := store.Scan(ctx, "kind", cursor, limit)
			if err != nil || len(page) > limit || pages > 1000 {
				return fmt.Errorf("page %d of Scan with a limit of %d: got %d keys and error %v", pages, limit, len(page), err)
			}
			for _, e := range page {
				if state, ok := left[e.Key]; !ok || !bytes.Equal(e.State, state) {
					return fmt.Errorf("got key %q from Scan, which is deleted or repeated, or has the wrong state", e.Key)
				}
				delete(left, e.Key)
				clear(e.State) // the caller owns it
			}
			cursor = next
		}
		if len(left) > 0 {
			return fmt.Errorf("a scan with a limit of %d missed %d of %d keys", limit, len(left), len(want))
		}
	}
	return nil
}
