package replicated

// This file fetches and merges the pages of a listing. Each replica sends its own keys and their hashes a page at a
// time, across all of its spans, so the number of round trips follows the amount of data. In an export, one replica
// of each span is its sender, whose pages have the records too.

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// A lister walks the storage keys in order. It holds the page that each replica of a view has sent last.
type lister struct {
	*member
	withValues bool
	request    scanRequest
	from       string // the storage key at which the rest starts
	requested  int    // the pages of the current batch
	metExpired bool   // so it asks all replicas, and not only a quorum

	// These start afresh in each view.
	v       *activeView
	pages   map[views.Replica]*page
	silent  map[views.Replica]bool // the listing has waited for these in vain
	senders []views.Replica        // see [disk.ListRequest]
}

// A page is a request for a replica's keys. Its result is valid once done is closed.
type page struct {
	done  chan struct{}
	reply disk.ListReply
	err   error

	bytes int // the limit of its records
	took  time.Duration
}

// nextBytes returns the limit for the records of the replica's next page. p is done, or nil before the first page.
//
// Other requests wait behind a page on a slow link, and the listing waits only clockPatience for it. So the pages
// start small, and grow only while twice their size would still arrive in time.
func (p *page) nextBytes() int {
	if p == nil || p.took > clockPatience*4/5 {
		return minPullBytes
	}

	size := 0
	for _, data := range p.reply.Records {
		size += len(data)
	}
	if size >= p.bytes && p.took < clockPatience*2/5 {
		return min(2*p.bytes, disk.PageBytes)
	}
	return p.bytes
}

func (r *lister) atEnd() bool { return r.from >= views.PositionKey(views.EndOfRing) }

// appendNext appends the next keys, as far as one span and the pages of its quorum reach.
func (r *lister) appendNext(keys []listedKey, l limit, v *activeView) ([]listedKey, error) {
	if r.v != v {
		r.enterView(l.ctx, v)
	}

	// A span is a range of keys that have the same replicas. Get the pages of a quorum for the span at which the
	// listing stands.
	s := v.SpanAt(views.PositionOf(r.from))
	replies, err := r.gather(l, s)
	if err != nil {
		return keys, err
	}

	// The quorum has shown all of its keys only up to the end of the shortest page.
	spanEnd := views.PositionKey(s.To)
	next := spanEnd
	for _, a := range replies {
		next = min(next, string(a.reply.Next))
	}

	// Take that range from each page. The rest of a longer page serves the next call.
	parts := make([]disk.ListReply, len(replies))
	for i, a := range replies {
		parts[i] = a.reply.Between(r.from, next)
		if string(a.reply.Next) == next && next < spanEnd {
			r.requestPage(l.ctx, a.from, next) // the replica reads on while the caller takes these keys
		}
	}
	r.from = next
	return r.appendMerged(keys, parts, len(replies) == len(s.All)), nil
}

// enterView drops the pages of an earlier view, whose replicas may no longer be a quorum.
func (r *lister) enterView(ctx context.Context, v *activeView) {
	if r.v == nil && r.request.Resume { // only a view can give a key's position
		last, _ := v.Locate(string(r.request.After))
		r.from = string(last) + "\x00"
	}
	r.v, r.pages, r.silent = v, make(map[views.Replica]*page), make(map[views.Replica]bool)

	if r.withValues { // in the order in which a read prefers them
		all := views.Quorum{Replicas: v.Sorted}
		r.senders = v.byDistance(views.NewGroup(all, all, r.id).All)
	}

	// Asking all replicas at once saves a round trip for each.
	for _, source := range v.Sorted {
		r.requestPage(ctx, source, r.from)
	}
}

// gather returns the pages of a quorum of a span. It waits briefly for the sender's page too. If the pages have
// expired keys, it does so for those of all replicas.
func (r *lister) gather(l limit, s *views.Span) (answers[disk.ListReply], error) {
	sender := s.FirstOf(r.senders)
	first := s.All
	if !r.metExpired {
		first, _ = r.v.readers(&s.Group)
	}
	pages := r.v.startRound(&s.Group, first, func(source views.Replica, in *inbox[disk.ListReply]) { r.ask(l.ctx, source, in) })
	defer pages.close()
	pages.sendTo(func(a answer[disk.ListReply]) bool { return a.err == errNotAsked && a.from == sender })
	if err := pages.awaitQuorum(l); err != nil {
		return nil, err
	}

	hasLapsed := slices.ContainsFunc(pages.answers, func(a answer[disk.ListReply]) bool {
		return a.err == nil && slices.Contains(a.reply.Between(r.from, views.PositionKey(s.To)).Lapsed, true)
	})
	if hasLapsed {
		r.metExpired = true
		pages.sendTo(func(a answer[disk.ListReply]) bool { return a.err == errNotAsked })
	}
	r.awaitMore(l, pages, func(source views.Replica) bool { return hasLapsed || source == sender })
	return slices.DeleteFunc(pages.answers, func(a answer[disk.ListReply]) bool { return a.err != nil }), nil
}

// awaitMore waits briefly for the wanted pages of a round that has its quorum. A replica that does not deliver is
// not awaited again until it has, and the next one takes over its records.
func (r *lister) awaitMore(l limit, pages *round[disk.ListReply], wanted func(views.Replica) bool) {
	awaited := func(source views.Replica) bool { return wanted(source) && !r.silent[source] }
	_ = pages.linger(l, clockPatience, awaited) // a round without accept has no error

	for _, a := range pages.answers {
		switch {
		case a.err == nil || a.err == errPageBehind:
			delete(r.silent, a.from)
		case awaited(a.from):
			r.silent[a.from] = true
			r.senders = slices.Clone(r.senders) // the requests in flight share the list
			r.senders = slices.DeleteFunc(r.senders, func(s views.Replica) bool { return s == a.from })
		}
	}
}

// requestPage asks a replica for its next page. Its last page, if it has one, must be done.
func (r *lister) requestPage(ctx context.Context, source views.Replica, from string) *page {
	p, v := &page{done: make(chan struct{}), bytes: r.pages[source].nextBytes()}, r.v
	q := disk.ListRequest{From: []byte(from), To: []byte(views.PositionKey(views.EndOfRing)), Senders: r.senders, Bytes: p.bytes}
	r.pages[source] = p
	r.requested++
	go func() {
		defer close(p.done)
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		start := time.Now()
		p.reply, p.err = r.call[disk.ListReply](ctx, v, source, eventList, q)
		p.took = time.Since(start)
		if p.err == nil {
			p.err = p.reply.Complete()
		}
	}()
	return p
}

// errPageBehind is the answer of a replica whose page has arrived only after the listing had passed it.
var errPageBehind = errors.New("it has fallen behind")

// ask delivers a page of the replica that reaches beyond the listing's position. It requests one if the last does not.
func (r *lister) ask(ctx context.Context, source views.Replica, in *inbox[disk.ListReply]) {
	from := r.from
	result := func(p *page) answer[disk.ListReply] {
		a := answer[disk.ListReply]{from: source, reply: p.reply, err: p.err}
		if a.err == nil && string(p.reply.Next) <= from {
			a.err = errPageBehind
		}
		return a
	}

	// The replica's last page often reaches far enough, because a page can cover many spans.
	p := r.pages[source]
	select {
	case <-p.done:
		if a := result(p); a.err == nil {
			in.arrivals <- a
			return
		}

		// That page has failed, or the listing has used it up.
		p = r.requestPage(ctx, source, from)
	default: // the last request is still in flight
	}

	// A round's ask must not block, so another goroutine waits for the page.
	go func() {
		<-p.done
		in.arrivals <- result(p)
	}()
}

// appendMerged merges the pages that a quorum has sent for one range, and appends each key once. It consumes the parts.
//
// If the parts are those of all replicas, it omits the keys that have expired on each. No read can return those, so
// they need no deletion (rule 18).
func (r *lister) appendMerged(keys []listedKey, parts []disk.ListReply, fromAll bool) []listedKey {
	keys = slices.Grow(keys, len(parts[0].Keys))
	var cells record.Record
	for {
		stored, hash := lowestKey(parts)
		if stored == nil {
			return keys
		}

		// Take the lowest key off each part that has it.
		var data []byte

		// agreed ends up true if every part has the key with the same hash. A hash of 0 stands for a value that may
		// have expired, which only a read can decide. lapsed ends up true if the key has expired on every replica that
		// has it.
		agreed, lapsed := hash != 0, fromAll
		for i := range parts {
			p := &parts[i]
			if len(p.Keys) == 0 || !bytes.Equal(p.Keys[0], stored) {
				agreed = false
				continue
			}
			agreed, lapsed = agreed && p.Hashes[0] == hash, lapsed && p.Lapsed[0]
			if len(p.Records[0]) > 0 {
				data = p.Records[0] // only the span's sender includes the record
			}
			*p = p.Slice(1, len(p.Keys))
		}

		// A key that is not complete gets a read of its own later.
		k := listedKey{Key: stored[views.PositionLen:], complete: agreed}
		if agreed && r.withValues {
			cells = cells[:0]
			k.complete = data != nil && cells.Merge(data) == nil
			k.Values = timedValuesOf(cells)
		}
		if !lapsed {
			keys = append(keys, k)
		}
	}
}

// lowestKey returns the lowest first key of the parts with one of its hashes, or nil if all parts are empty.
func lowestKey(parts []disk.ListReply) (stored []byte, hash uint64) {
	for i := range parts {
		if p := &parts[i]; len(p.Keys) > 0 && (stored == nil || bytes.Compare(p.Keys[0], stored) < 0) {
			stored, hash = p.Keys[0], p.Hashes[0]
		}
	}
	return stored, hash
}
