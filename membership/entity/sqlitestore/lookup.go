package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
)

// A lookup is a query for one key. Parsing it would take longer than running it, so it stays prepared
// until the database is closed.
type lookup struct {
	query    string
	prepared *sql.Stmt
}

func (s *Store) prepareLookup(ctx context.Context, query string) (lookup, error) {
	l := lookup{query: query}
	err := s.asReader(ctx, func() (err error) {
		l.prepared, err = s.db.PrepareContext(ctx, query)
		return err
	})
	return l, err
}

// lookUp scans the row of a key into dest. It leaves dest unchanged if there is none.
func (s *Store) lookUp(ctx context.Context, l lookup, kind, key string, dest ...any) (err error) {
	args := []any{[]byte(kind), []byte(key)}
	// A prepared statement has one context both for the wait for a connection, which must end with
	// ctx, and for the query, which must not be interrupted.
	if s.poolLimited() || ctx.Err() != nil {
		err = s.row(ctx, l.query, args, dest...)
	} else {
		err = s.asReader(ctx, func() error { return l.prepared.QueryRow(args...).Scan(dest...) })
	}
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	return err
}
