package compat

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// The records of [store.OwnKind] that hold the errors of a kind. Their number is part of the stored format.
const (
	errorRecords    = 16
	errorsPerRecord = 256
)

// An ErrorLog keeps the last errors of parked rows for a queue without the status columns. It is
// safe for concurrent use. After an error, a change may have been applied in part, and can be
// repeated.
type ErrorLog struct {
	Records store.Backend // of store.OwnKind
	Client  *store.Client // whose fence applies
}

// InErrorLog reports whether a record belongs to an [ErrorLog].
func InErrorLog(kind, key string) bool {
	return kind == store.OwnKind && strings.HasPrefix(key, store.ErrorsPrefix)
}

// An errorRecord is one decoded record of an [ErrorLog].
type errorRecord struct {
	version uint64
	byID    map[string]store.LastError
}

// Read returns the errors of those of a kind's rows that have one, by ID.
func (l ErrorLog) Read(ctx context.Context, kind string, ids []string) (map[string]store.LastError, error) {
	groups := groupByRecord(kind, ids)
	records, err := l.fetchAll(ctx, slices.Collect(maps.Keys(groups)))
	found := make(map[string]store.LastError)
	for key, r := range records {
		for _, id := range groups[key] {
			if e, ok := r.byID[id]; ok {
				found[id] = e
			}
		}
	}
	return found, err
}

// Add saves the errors of rows that are already parked, by ID. A full record keeps its earlier rows,
// which an operator sees first.
func (l ErrorLog) Add(ctx context.Context, kind string, byID map[string]store.LastError) error {
	for key, ids := range groupByRecord(kind, slices.Collect(maps.Keys(byID))) {
		r, err := l.fetch(ctx, key)
		if err != nil {
			return err
		}
		changed := false
		for _, id := range ids {
			old, replaces := r.byID[id]
			fits := replaces || len(r.byID) < errorsPerRecord
			if fits && byID[id].At.After(old.At) {
				r.byID[id] = byID[id]
				changed = true
			}
		}
		if !changed {
			continue
		}
		if err := l.commit(ctx, key, r); err != nil {
			return err
		}
	}
	return nil
}

// Prune deletes the errors of a kind's rows that are no longer parked.
func (l ErrorLog) Prune(ctx context.Context, kind string, listParked func() (ids map[string]bool, _ error)) error {
	var keys []string
	for i := range uint32(errorRecords) {
		keys = append(keys, errorKey(kind, i))
	}
	records, err := l.fetchAll(ctx, keys)
	if err != nil {
		return err
	}
	// List the rows after reading the records. In the other order, another host could park a row and save its
	// error between the two reads, and that error would be deleted.
	parked, err := listParked()
	if err != nil {
		return err
	}

	for key, r := range records {
		before := len(r.byID)
		maps.DeleteFunc(r.byID, func(id string, _ store.LastError) bool { return !parked[id] })
		if len(r.byID) == before {
			continue
		}
		if err := l.commit(ctx, key, r); err != nil {
			return err
		}
	}
	return nil
}

// fetchAll reads records concurrently. After an error, it still returns those that it has read.
func (l ErrorLog) fetchAll(ctx context.Context, keys []string) (_ map[string]errorRecord, failure error) {
	records := make(map[string]errorRecord)
	var mu sync.Mutex
	var reads sync.WaitGroup
	for _, key := range keys {
		reads.Go(func() {
			r, err := l.fetch(ctx, key)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failure = err
				return
			}
			records[key] = r
		})
	}
	reads.Wait()
	return records, failure
}

func (l ErrorLog) fetch(ctx context.Context, key string) (errorRecord, error) {
	stored, err := store.Limited(l.Records).Fetch(ctx, key)
	if err != nil {
		return errorRecord{}, err
	}
	r := errorRecord{version: stored.Version}
	// A damaged record counts as empty, so that it cannot keep later errors from being saved.
	if wire.Unmarshal(stored.State, &r.byID) != nil || r.byID == nil {
		r.byID = make(map[string]store.LastError)
	}
	return r, nil
}

func (l ErrorLog) commit(ctx context.Context, key string, r errorRecord) error {
	if err := l.Client.Fence.Err(); err != nil {
		return err
	}
	state, err := wire.Marshal(r.byID)
	if err != nil {
		return err
	}
	_, err = store.Limited(l.Records).Commit(ctx, store.Commit{Key: key, Old: r.version, State: state})
	return err
}

// groupByRecord groups the IDs of a kind's rows by the key of their record.
func groupByRecord(kind string, ids []string) map[string][]string {
	groups := make(map[string][]string)
	for _, id := range ids {
		key := errorKey(kind, crc32.ChecksumIEEE([]byte(id))%errorRecords)
		groups[key] = append(groups[key], id)
	}
	return groups
}

func errorKey(kind string, record uint32) string {
	return fmt.Sprintf("%s%s/%x", store.ErrorsPrefix, kind, record)
}
