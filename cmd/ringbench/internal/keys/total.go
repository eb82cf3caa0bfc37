package keys

import (
	"bytes"
	"errors"
	"regexp"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// totalPattern matches the usual labels of a row that adds up a table.
var totalPattern = regexp.MustCompile(`(?i)^(grand )?(totals?|sum):?$`)

const (
	// minTotal is the least count of a total with another label. Smaller counts add up by chance.
	minTotal = 10

	// maxWaiting limits the records that wait for the verdict on the first.
	maxWaiting = 1 << 18
)

// A totalFilter removes the row of totals from a table of counts. That is its first or last record, so the filter
// holds such a record back for as long as it could be the sum of the others.
type totalFilter struct {
	*reading
	yield func(Record) error

	first   *Record  // nil once it is known to be a key
	waiting []Record // the records after first
	last    *Record  // the latest record, if it could be a total; otherwise nil
	passed  *Record  // the first record, if it was yielded only because too many were waiting

	seen int // all records so far
	sum  int // the counts of those that are neither first nor last, nor were skipped
}

// add takes the next record.
func (f *totalFilter) add(record Record) error {
	if last := f.last; last != nil {
		f.last = nil
		if last.Count == f.sum && totalPattern.Match(last.Key) { // another table follows
			f.skipTotal(last)
		} else if err := f.accept(*last); err != nil {
			return err
		}
	}

	f.seen++
	switch {
	case f.seen == 1:
		f.first = new(cloneRecord(record))
	case f.seen > 2 && record.Count >= f.sum:
		f.last = new(cloneRecord(record))
	default:
		return f.accept(record)
	}
	return nil
}

// accept passes on a record that is no total.
func (f *totalFilter) accept(record Record) error {
	f.sum += record.Count
	if f.first == nil {
		return f.yield(record)
	}

	f.waiting = append(f.waiting, cloneRecord(record))
	switch {
	case f.sum > f.first.Count:
		return f.acceptFirst()
	case len(f.waiting) == maxWaiting:
		f.passed = f.first
		return f.acceptFirst()
	}
	return nil
}

// acceptFirst passes on the first record, if that is still held, and those that wait for it.
func (f *totalFilter) acceptFirst() error {
	if first := f.first; first != nil {
		f.first = nil
		f.sum += first.Count
		if err := f.yield(*first); err != nil {
			return err
		}
	}

	waiting := f.waiting
	f.waiting = nil
	for _, record := range waiting {
		if err := f.yield(record); err != nil {
			return err
		}
	}
	return nil
}

// finish decides on the records that are still held, at the end of the input.
func (f *totalFilter) finish() error {
	if last := f.last; last != nil {
		others := f.sum
		if f.first != nil && !bytes.Equal(f.first.Key, last.Key) { // a table may have its total at both ends
			others += f.first.Count
		}
		if isTotal(last, others) {
			f.skipTotal(last)
		} else if err := f.accept(*last); err != nil {
			return err
		}
	}

	if f.passed != nil && isTotal(f.passed, f.sum-f.passed.Count) {
		return &InputError{Source: f.name, Line: f.passed.Line, Err: errors.New("this row is the total of the table; remove it")}
	}
	if f.first != nil && len(f.waiting) >= 2 && isTotal(f.first, f.sum) {
		f.skipTotal(f.first)
		f.first = nil
	}
	return f.acceptFirst()
}

// isTotal reports whether a record is the total of the others, whose counts have the given sum. With a total's label it
// may exceed that, because the table may list only the top keys.
func isTotal(record *Record, sum int) bool {
	if totalPattern.Match(record.Key) {
		return record.Count >= sum
	}
	return record.Count == sum && sum >= minTotal
}

func (f *totalFilter) skipTotal(record *Record) {
	f.counts.total -= record.Count
	f.skips.add(record.Line, skip("total of the table"), record.Key)
	f.warn("line %d looks like the table's total, and is skipped; if %s is a key, move its row between two others",
		record.Line, textfile.Excerpt(string(record.Key)))
}

// cloneRecord returns a record whose key stays valid after the next line is read.
func cloneRecord(record Record) Record {
	record.Key = bytes.Clone(record.Key)
	return record
}
