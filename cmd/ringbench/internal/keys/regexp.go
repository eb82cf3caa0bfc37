package keys

import (
	"cmp"
	"regexp"
	"slices"
)

// regexpRecords returns the parser that takes the key from the group named key, or
// else from the first group that is not the time or the count, or else from the whole match.
func (r *reading) regexpRecords(f Format) parser {
	pattern := regexp.MustCompile(f.key) // checked by ParseFormat
	timeName := cmp.Or(f.time, "time")
	key, at := pattern.SubexpIndex("key"), pattern.SubexpIndex(timeName)
	r.times.style.decimal = '.'           // a log is written by a program
	count := pattern.SubexpIndex(f.count) // -1 for ""
	if key < 0 {
		key = 1 + slices.IndexFunc(pattern.SubexpNames()[1:], func(name string) bool { return name != timeName && (count < 0 || name != f.count) })
	}
	return func(dst []Record, line []byte) ([]Record, *lineError) {
		groups := pattern.FindSubmatch(line)
		switch {
		case groups == nil:
			return dst, skip("no match")
		case len(groups[key]) == 0:
			return dst, skip("empty key")
		}
		record := Record{Key: groups[key]}
		var why *lineError
		if at >= 0 {
			record.Time, why = r.times.parse(string(groups[at]))
		}
		if count >= 0 && why == nil {
			record.Count, why = r.counts.parse(string(groups[count]))
		}
		return append(dst, record), why
	}
}
