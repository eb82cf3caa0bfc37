package entity

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
)

// readsTable is the table of the comparisons of Kind.Get.
const readsTable = "reads"

// pageSize is the number of keys on a page.
const pageSize = 50

// pageOf returns the keys of the page that begins with first. They are spread over all keys.
func (s *setup) pageOf(first int) []int {
	page := make([]int, pageSize)
	for i := range page {
		page[i] = (first + i*(len(s.keys)/pageSize)) % len(s.keys)
	}
	return page
}

// countOf returns the count of a state that was read, or an error if the read has omitted its data.
func (s *setup) countOf(st state) (int, error) {
	if !bytes.Equal(st.Data, s.padding) {
		return 0, fmt.Errorf("got %d bytes that differ from the stored data", len(st.Data))
	}
	return st.Calls, nil
}

// readPages returns an operation that reads the keys of a page concurrently. All keys have the same count, so it
// returns their mean, which a single missing state lowers.
func (s *setup) readPages(read operation) operation {
	return func(ctx context.Context, caller, first int) (int, error) {
		var sum atomic.Int64
		err := each(s.pageOf(first), func(key int) error {
			n, err := read(ctx, caller, key)
			sum.Add(int64(n))
			return err
		})
		return int(sum.Load()) / pageSize, err
	}
}

func (s *setup) useStateSelect(c *counter, t *sqlTable) {
	query := t.prepare(`SELECT n, padding FROM $table WHERE id = $1`)
	c.read = func(_ context.Context, _, key int) (int, error) {
		var st state
		if err := query.QueryRow(key).Scan(&st.Calls, &st.Data); err != nil {
			return 0, err
		}
		return s.countOf(st)
	}
}

// usePageSelect is the counterpart of readPages.
func (s *setup) usePageSelect(c *counter, t *sqlTable) {
	t.exec(`ANALYZE $table`)
	query := t.prepare(`SELECT id, n, padding FROM $table WHERE id = ANY ($1)`)
	c.read = func(_ context.Context, _, first int) (int, error) {
		rows, err := query.Query(s.pageOf(first))
		if err != nil {
			return 0, err
		}
		defer rows.Close()

		var found, sum int
		for rows.Next() {
			var key int
			var st state
			if err := rows.Scan(&key, &st.Calls, &st.Data); err != nil {
				return 0, err
			}
			n, err := s.countOf(st)
			if err != nil {
				return 0, err
			}
			found++
			sum += n
		}
		if rows.Err() == nil && found != pageSize {
			return 0, fmt.Errorf("got %d rows, want %d", found, pageSize)
		}
		return sum / pageSize, rows.Err()
	}
}
