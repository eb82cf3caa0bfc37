package keys

import (
	"cmp"
	"regexp"
	"slices"
)

// regexpRecords returns the parser that takes the key from the group named key, or
// else from the first group that is not the time, or else from the whole match.
func regexpRecords(f Format, times *timeParser) parser {
	pattern := regexp.MustCompile(f.key) // checked by ParseFormat
	timeName := cmp.Or(f.time, "time")
	key, at := pattern.SubexpIndex("key"), pattern.SubexpIndex(timeName)
	if key < 0 {
		key = 1 + slices.IndexFunc(pattern.SubexpNames()[1:], func(name string) bool { return name != timeName })
	}
	return func(dst []Record, line []byte) ([]Record, *lineError) {
		groups := pattern.FindSubmatch(line)
		switch {
		case groups == nil:
			return dst, skip("no match")
		case len(groups[key]) == 0:
			return dst, skip("empty key")
		}
		r := Record{Key: groups[key]}
		var why *lineError
		if at >= 0 {
			r.Time, why = times.parse(string(groups[at]))
		}
		return append(dst, r), why
	}
}
