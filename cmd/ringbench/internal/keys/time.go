package keys

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

const reasonTime = "no time"

// dateLayouts are the unambiguous date forms. Each may be followed by a time
// of day and a zone.
var dateLayouts = []string{
	"2006-1-2", "2/Jan/2006", "2006/1/2", "2.1.2006", "2006.1.2", "2-Jan-2006", "2-Jan-06",
	"2 Jan 2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006", "Mon, 2 Jan 2006",
}

var (
	// clockPattern splits a timestamp into date, hour, minute, second, fraction, AM or PM, and zone.
	clockPattern = regexp.MustCompile(`(?i)^(.+?)(?:(?:T|:|,? )(\d\d?):(\d\d)(?::(\d\d)([.,]\d+)?)? ?([AP]M)? ?(?:UTC|GMT|Z|([+-]\d\d):?(\d\d)?(?: [A-Z]{3,5})?)?)?$`)
	slashDate    = regexp.MustCompile(`^\d\d?[/-]\d\d?[/-]\d\d(\d\d)?$`)
)

// timeUnits are the units that a time field may name.
var timeUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "ms": time.Millisecond, "s": time.Second,
	"m": time.Minute, "h": time.Hour, "d": 24 * time.Hour,
}

// unitNames has the name of each unit that a magnitude can select.
var unitNames = map[time.Duration]string{
	time.Nanosecond: "nanoseconds", time.Microsecond: "microseconds", time.Millisecond: "milliseconds", time.Second: "seconds",
}

// timeSuffix reports whether s may follow the name of a time field: an order of day and month, or a unit.
func timeSuffix(s string) bool { return s == "dmy" || s == "mdy" || timeUnits[s] != 0 }

// Unix times outside these years are more likely relative times, or in another unit.
const firstPlausibleYear, lastPlausibleYear = 1990, 2059

// A timeParser reads the timestamps of one column or field. Times without a zone
// are UTC.
type timeParser struct {
	field    string // the selected field, or "" for none
	fullName string // that name followed by the unit, as the user wrote it

	order string        // of a date such as 01/02/2025: "dmy", "mdy" or "" for unknown
	unit  time.Duration // of numbers, or 0 to take it from their magnitude
	style numberStyle   // of numbers with a unit

	numeric bool // a number has been read
	compact bool // that first number was a date such as 20250303
	serial  bool // that first number may be a spreadsheet's count of days

	// implausible is the first number that is not a plausible Unix time, and assumed is its unit.
	implausible string
	assumed     time.Duration
}

// newTimeParser returns the parser for the time field of f.
func newTimeParser(f Format) timeParser {
	if unit := timeUnits[f.suffix]; unit != 0 {
		return timeParser{field: f.time, unit: unit, fullName: f.time + ":" + f.suffix}
	}
	return timeParser{field: f.time, order: f.suffix}
}

// selectField returns the name of the time field. Once the input has a field whose own name ends
// like the unit, such as a column "elapsed:ms", that one is selected, and has no unit.
func (p *timeParser) selectField(has func(name string) bool) string {
	if p.unit != 0 && has(p.fullName) {
		p.field, p.unit = p.fullName, 0
	}
	return p.field
}

// selectColumn is like selectField for the columns of a header.
func (p *timeParser) selectColumn(header []string) string {
	return p.selectField(func(name string) bool { return column(header, name) >= 0 })
}

// warnOfTimes warns of the assumptions on which the times were read.
func (r *reading) warnOfTimes(f Format) {
	p := &r.times
	r.warnOfGuess("time", &p.style)

	// The times of a detected log have no field whose unit the user could state.
	advice := ""
	if f.time != "" || f.kind == kindRegexp {
		advice = fmt.Sprintf("; to state their unit, use --time-field %s:ms, or ns, us, s, m, h or d", cmp.Or(p.field, "time"))
	}
	switch {
	case p.serial:
		r.warn("the times are read as seconds; if they are spreadsheet dates, export them in ISO 8601%s", advice)
	case p.implausible != "":
		r.warn("the times are read as %s, but %s is not a plausible Unix time%s", unitNames[p.assumed], textfile.Excerpt(p.implausible), advice)
	}
}

func (p *timeParser) parse(s string) (time.Time, *lineError) {
	at, ok := p.number(s)
	if !ok {
		var why *lineError
		if at, why = p.date(s); why != nil {
			return time.Time{}, why
		}
	}
	if !sane(at) {
		return time.Time{}, skipf(reasonTime, "%s is outside the years 1900 to 2199", textfile.Excerpt(s))
	}
	return at, nil
}

// ParseTime parses a time in any form that a trace's times may have, except dates
// whose order of day and month is ambiguous.
func ParseTime(s string) (time.Time, bool) {
	at, why := new(timeParser).parse(strings.TrimSpace(s))
	return at, why == nil
}

// number reads a number of units, or without a unit a compact date or a Unix time. The first number
// decides between those two, so that a counter that passes 20250303 stays a counter.
func (p *timeParser) number(s string) (time.Time, bool) {
	if p.unit != 0 {
		plain, ok := p.style.plain(s)
		f, err := strconv.ParseFloat(plain, 64)
		if !ok || err != nil {
			return time.Time{}, false
		}
		return sinceEpoch(plain, f, int64(p.unit))
	}

	f, err := strconv.ParseFloat(s, 64)
	if err != nil || !(f >= 0) {
		return time.Time{}, false
	}
	if !p.numeric || p.compact {
		const layout = "20060102150405"
		whole, _, _ := strings.Cut(s, ".")
		n := len(whole)
		at, err := time.Parse(layout[:min(n, len(layout))], s)
		ok := (n == 8 || n == 12 || n == 14) && err == nil && at.Year() >= 1970 && at.Year() < 2100
		if !p.numeric {
			p.numeric, p.compact, p.serial = true, ok, f >= 36526 && f < 73051 // the years 2000 to 2099
		}
		if p.compact {
			return at, ok
		}
	}
	// The magnitude gives the unit: 1e11 seconds would be the year 5138.
	unit := int64(time.Second)
	for limit := 1e11; f >= limit && unit > 1; limit *= 1000 {
		unit /= 1000
	}
	at, ok := sinceEpoch(s, f, unit)
	if p.implausible == "" && (!ok || at.Year() < firstPlausibleYear || at.Year() > lastPlausibleYear) {
		p.implausible, p.assumed = s, time.Duration(unit)
	}
	return at, ok
}

// sinceEpoch returns the time that is s units after 1970. The value of s is f.
func sinceEpoch(s string, f float64, unit int64) (time.Time, bool) {
	if f*float64(unit) >= 7e18 { // the year 2191
		return time.Time{}, false
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return time.Unix(0, n*unit).UTC(), true
	}
	whole, fraction := math.Modf(f) // a float64 resolves today's times to microseconds
	return time.Unix(0, int64(whole)*unit+int64(math.Round(fraction*float64(unit)/1000))*1000).UTC(), true
}

// date reads a timestamp that is not a plain number.
func (p *timeParser) date(s string) (time.Time, *lineError) {
	s = strings.Trim(s, "[]")
	if len(s) > 64 {
		return time.Time{}, badTime(s)
	}
	for _, layout := range []string{time.RFC3339, combinedTime, time.DateTime, "20060102T150405Z0700", "20060102T150405", "20060102 150405", time.ANSIC} {
		if at, err := time.Parse(layout, s); err == nil {
			return at, nil
		}
	}
	m := clockPattern.FindStringSubmatch(s)
	if m == nil {
		return time.Time{}, badTime(s)
	}
	date, layouts := m[1], dateLayouts
	if slashDate.MatchString(date) {
		date, layouts = strings.ReplaceAll(date, "-", "/"), []string{"1/2/2006", "1/2/06"}
		switch p.order {
		case "":
			return time.Time{}, skipf(reasonTime, "the order of day and month in %q is ambiguous; use --time-field NAME:dmy or NAME:mdy", s)
		case "dmy":
			layouts = []string{"2/1/2006", "2/1/06"}
		}
	} else if m[2] != "" {
		layouts = slices.Concat(layouts, []string{"20060102"})
	}
	clock, form := " "+cmp.Or(m[2], "0")+":"+cmp.Or(m[3], "00")+":"+cmp.Or(m[4], "00")+m[5], " 15:04:05"
	if m[6] != "" {
		clock, form = clock+strings.ToUpper(m[6]), " 3:04:05PM"
	}
	for _, layout := range layouts {
		if at, err := time.Parse(layout+form+"-0700", date+clock+cmp.Or(m[7], "+00")+cmp.Or(m[8], "00")); err == nil {
			return at, nil
		}
	}
	return time.Time{}, badTime(s)
}

func badTime(s string) *lineError {
	return skipf(reasonTime, "%s is neither an RFC 3339, SQL, nginx or compact time nor a Unix time", textfile.Excerpt(s))
}

// sane reports whether a time is plausible in a log. A [Set] stores times as Unix
// nanoseconds, which overflow in the year 2262.
func sane(at time.Time) bool { return at.Year() >= 1900 && at.Year() < 2200 }
