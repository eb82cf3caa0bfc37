package entity

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file adapts the exported interfaces of a store to those of package store.

// scanPage is the number of keys that a scan requests from a store at once.
const scanPage = 1000

// A swapBackend keeps the states of a kind without handlers. It has no metadata or queue, so a
// commit's are ignored. Those that another program has written are preserved.
type swapBackend struct {
	store Store
	kind  string
}

func (b swapBackend) Fetch(ctx context.Context, key string) (store.Record, error) {
	state, version, err := b.store.Load(ctx, b.kind, key)
	return store.Record{State: state, Version: version}, err
}

func (b swapBackend) FetchVersion(ctx context.Context, key string) (uint64, error) {
	_, version, err := b.store.Load(ctx, b.kind, key)
	return version, err
}

func (b swapBackend) Commit(ctx context.Context, c store.Commit) (uint64, error) {
	return b.store.Swap(ctx, b.kind, c.Key, c.Old, c.State)
}

func (b swapBackend) Scan(ctx context.Context, visit protocol.Visitor) error {
	return scanStore(ctx, b.store, b.kind, visit)
}

//lint:ignore U1000 Commit embeds it under this unexported name.
type attachment = store.Attachment

// A txBackend keeps the records of a kind with handlers.
type txBackend struct {
	store    TxStore
	versions VersionFetcher // nil if only Fetch can read a version
	kind     string
	native   bool // store is one of this module, without a wrapper
}

func newTxBackend(s TxStore, kind string) txBackend {
	b := txBackend{store: s, kind: kind, native: store.TableOf(s) != nil}
	if !embeds[VersionFetcher](s) {
		b.versions, _ = s.(VersionFetcher)
	}
	return b
}

func (b txBackend) Fetch(ctx context.Context, key string) (store.Record, error) {
	r, err := b.store.Fetch(ctx, b.kind, key)
	return store.Record(r), err
}

func (b txBackend) FetchVersion(ctx context.Context, key string) (uint64, error) {
	if b.versions != nil {
		return b.versions.FetchVersion(ctx, b.kind, key)
	}
	r, err := b.store.Fetch(ctx, b.kind, key)
	return r.Version, err
}

func (b txBackend) Commit(ctx context.Context, c store.Commit) (uint64, error) {
	send := slices.Grow([]Message(nil), len(c.Send))
	for _, m := range c.Send {
		send = append(send, Message(m))
	}
	exported := Commit{
		Kind: b.kind, Key: c.Key, Old: c.Old, State: c.State, Meta: c.Meta,
		SetAlarm: c.SetAlarm, Alarm: c.Alarm.Time(), Send: send, Consume: c.Consume,
		SetDocument: c.SetDocument, Document: c.Document,
	}
	store.AttachRequests(&exported, c.Requests)
	store.AllowOmission(&exported, c.OmitRecord && b.native)
	return b.store.Commit(ctx, exported)
}

func (b txBackend) Scan(ctx context.Context, visit protocol.Visitor) error {
	return scanStore(ctx, b.store, b.kind, visit)
}

func scanStore(ctx context.Context, s Store, kind string, visit protocol.Visitor) error {
	pages, cursor := storePages{store: s, kind: kind}, ""
	for {
		next, err := pages.Scan(ctx, cursor, visit)
		if err != nil || next == "" {
			return err
		}
		cursor = next
	}
}

// leasesOf returns the leases of s, or nil if it has none that the host can use. It also tells the operator
// what s lacks, in case it is not one of this module's stores.
//
// A wrapper that was written for TxStore alone inherits the lease methods of the store that it embeds.
// If it translates rows, as by prefixing their kinds, those methods would bypass the translation.
//
// Own is the backend of store.OwnKind. The error wraps ErrStore if the store was unavailable, which
// decides nothing.
func leasesOf(ctx context.Context, s TxStore, own store.Backend) (_ store.Leases, lacks string, _ error) {
	const withoutLeases = "so it lacks fair turns, statuses, RetryAfter and the isolation of crashes"
	l, ok := s.(LeaseStore)
	if !ok {
		return nil, fmt.Sprintf("the Store, a %T, is no LeaseStore, %s", s, withoutLeases), nil
	}
	if included(s) {
		return leases{l}, "", nil
	}
	lacks = fmt.Sprintf("the Store, a %T, is a wrapper or from another module, "+
		"so each host reads the rows of all others, and only parked rows keep their errors", s)
	marks, err := store.ProbeLeases(ctx, own, leases{l})
	if err == nil && !marks {
		lacks += "; it also ignores QueueChange.Mark, so a crash counts as an attempt of every row that the host held"
	}
	switch {
	case err == nil, !embeds[LeaseStore](s):
		return leases{l}, lacks, nil
	case errors.Is(err, ErrStore):
		return nil, "", fmt.Errorf("check the leases of the Store: %w", err)
	}
	return nil, fmt.Sprintf("the Store is a %T whose leases failed their check, %s: %v", s, withoutLeases, err), nil
}

// included reports whether s is one of the stores in the packages below this one, which need no check.
func included(s Store) bool {
	t := reflect.TypeOf(s)
	if t.Kind() != reflect.Pointer || embeds[LeaseStore](s) {
		return false
	}
	return strings.HasPrefix(t.Elem().PkgPath(), reflect.TypeFor[Host]().PkgPath()+"/")
}

// embeds reports whether s may have inherited the methods of the interface I.
func embeds[I any](s any) bool {
	t := reflect.TypeOf(s)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return false
	}
	want := reflect.TypeFor[I]()
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Anonymous && (f.Type.Implements(want) || reflect.PointerTo(f.Type).Implements(want))
	})
}

// leases implements store.Leases.
type leases struct{ LeaseStore }

func (l leases) Upcoming(ctx context.Context, q store.QueueQuery) ([]store.QueueEntry, time.Time, error) {
	rows, now, err := l.LeaseStore.Upcoming(ctx, QueueQuery(q))
	entries := make([]store.QueueEntry, len(rows))
	for i, e := range rows {
		entries[i] = store.QueueEntry(e)
	}
	return entries, now, err
}

func (l leases) Reschedule(ctx context.Context, changes []store.QueueChange) ([]store.Message, error) {
	exported := make([]QueueChange, len(changes))
	for i, c := range changes {
		exported[i] = QueueChange(c)
	}
	rows, err := l.LeaseStore.Reschedule(ctx, exported)
	return internalMessages(rows), err
}

func internalMessages(rows []Message) []store.Message {
	messages := make([]store.Message, len(rows))
	for i, m := range rows {
		messages[i] = store.Message(m)
	}
	return messages
}
