package sqlbase

import (
	"context"
	"io/fs"
	"strings"
	"sync"
	"testing/fstest"
	"time"
)

// DefaultTable is the name of the table of states in the migration files, and the prefix of the other names.
const DefaultTable = "clusterluck_entities"

// The names of the migration files, which are the same for every database. A released file never changes.
const (
	TablesFile   = "0001_tables.up.sql"
	StatusFile   = "0002_queue_status.up.sql"
	IndexFile    = "0003_queue_index.up.sql"
	RequestsFile = "0004_requests.up.sql"
)

// Migration returns the text of a file in the embedded directory "migrations", for the given table.
func Migration(embedded fs.FS, file, table string) string {
	text, err := fs.ReadFile(embedded, "migrations/"+file)
	if err != nil {
		panic(err) // the files are part of the program
	}
	return strings.ReplaceAll(string(text), DefaultTable, table)
}

// Migrations returns a directory with the result of [Migration] for every file.
func Migrations(embedded fs.FS, table string) fs.FS {
	dir := make(fstest.MapFS)
	for _, file := range []string{TablesFile, StatusFile, IndexFile, RequestsFile} {
		dir[file] = &fstest.MapFile{Data: []byte(Migration(embedded, file, table)), Mode: 0o444}
	}
	return dir
}

// A Schema lists the optional migrations that a database has. It comes from the catalog, because a table of
// versions can disagree with a restored backup.
type Schema struct {
	// Status reports that the queue has the columns of [StatusFile].
	Status bool

	// Index reports that the index of [IndexFile] exists and is valid.
	Index bool

	// Requests reports that the table of [RequestsFile] exists, and that the store may read it.
	Requests bool

	// OldFunction reports that PostgreSQL's commit function is an earlier revision than that of
	// [TablesFile].
	OldFunction bool
}

// Lacks returns the result of store.QueueTable.Check, given the way to migrate.
func (s Schema) Lacks(remedy string) string {
	const page = "; see docs/how-to/upgrade.md"
	switch {
	case !s.Status:
		return "the database lacks the migration " + StatusFile + ": " + remedy + page
	case !s.Index:
		return "the index of the migration " + IndexFile + " is missing or invalid: " + remedy + page
	}
	return ""
}

const (
	// schemaLife is the time after which a use of a Schema reads the catalog again.
	schemaLife = time.Minute

	// schemaPause is the least time between two reads of the catalog.
	schemaPause = time.Second
)

// A SchemaWatch follows the Schema of a database through migrations and restores. It reads the catalog only
// while it is in use, so it needs no Close. It is safe for concurrent use.
type SchemaWatch struct {
	detect func(context.Context) (Schema, error)

	mu      sync.Mutex
	schema  Schema
	read    time.Time // the start of the latest read
	expired bool
	pending bool // a read runs in the background
}

// WatchSchema returns a SchemaWatch that has called detect once.
func WatchSchema(ctx context.Context, detect func(context.Context) (Schema, error)) (*SchemaWatch, error) {
	w := &SchemaWatch{detect: detect}
	_, err := w.Refresh(ctx)
	return w, err
}

// Current returns the latest known Schema, and refreshes an old one in the background. It never waits,
// because the caller may hold the last connection.
func (w *SchemaWatch) Current() Schema {
	w.mu.Lock()
	defer w.mu.Unlock()
	age := time.Since(w.read)
	old := age >= schemaLife || w.expired && age >= schemaPause
	if old && !w.pending {
		w.pending = true
		go w.refreshInBackground()
	}
	return w.schema
}

func (w *SchemaWatch) refreshInBackground() {
	ctx, cancel := context.WithTimeout(context.Background(), schemaLife)
	defer cancel()
	_, _ = w.Refresh(ctx) // the store's other statements report an outage

	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending = false
}

// Expire makes the next use read the catalog again. Call it after the failure of a statement that needs a
// migration, which a restore may have undone.
func (w *SchemaWatch) Expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expired = true
}

// Refresh reads the catalog. After an error, the known Schema is unchanged.
func (w *SchemaWatch) Refresh(ctx context.Context) (Schema, error) {
	w.mu.Lock()
	w.read = time.Now()
	w.expired = false
	w.mu.Unlock()

	schema, err := w.detect(ctx)
	if err != nil {
		return Schema{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.schema = schema
	return schema, nil
}

// Sleep waits for d, or returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
