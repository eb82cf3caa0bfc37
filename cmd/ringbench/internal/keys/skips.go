package keys

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// skipsShown is the number of skipped lines that are kept in full.
const skipsShown = 3

// skipTextMax is the number of bytes that are kept of a skipped line.
const skipTextMax = 80

// Skips records which input lines were skipped, and why.
type Skips struct {
	Lines int64            // lines read, the skipped ones included
	Total int64            // lines skipped
	First []Skip           // the first few
	Why   map[string]int64 // how many for each reason

	time Skip // the first line without a valid time
}

// A Skip is one skipped line.
type Skip struct {
	Line   int64
	Reason string
	Text   string // the start of the line
}

// A lineError explains why a line has no key. The reason comes from a small fixed
// set, and the detail is specific to the line.
type lineError struct {
	reason string
	detail string
}

func (e *lineError) Error() string {
	if e.detail == "" {
		return e.reason
	}
	return e.reason + ": " + e.detail
}

func skip(reason string) *lineError { return &lineError{reason: reason} }

func skipf(reason, format string, args ...any) *lineError {
	return &lineError{reason: reason, detail: fmt.Sprintf(format, args...)}
}

// add records that a line was skipped.
func (s *Skips) add(line int64, why *lineError, text []byte) {
	s.Total++
	if s.Why == nil {
		s.Why = make(map[string]int64)
	}
	if s.Why[why.reason]++; why.reason == reasonTime && s.time.Line == 0 {
		s.time = Skip{Line: line, Reason: why.detail}
	}
	if len(s.First) < skipsShown {
		s.First = append(s.First, Skip{Line: line, Reason: why.Error(), Text: string(text[:min(len(text), skipTextMax)])})
	}
}

// A Reason is a reason for skipping lines, with the number of lines affected.
type Reason struct {
	Text  string
	Lines int64
}

// Reasons returns the reasons for skipping, the most frequent first.
func (s Skips) Reasons() []Reason {
	reasons := make([]Reason, 0, len(s.Why))
	for text, n := range s.Why {
		reasons = append(reasons, Reason{text, n})
	}
	slices.SortFunc(reasons, func(a, b Reason) int {
		return cmp.Or(cmp.Compare(b.Lines, a.Lines), cmp.Compare(a.Text, b.Text))
	})
	return reasons
}

// Explain writes why lines were skipped, each line with the prefix. It writes
// nothing if no line was skipped.
func (s Skips) Explain(w io.Writer, prefix string) {
	if s.Total == 0 {
		return
	}
	if s.Why[reasonKeyless]+s.Why[reasonComment]+s.Why[reasonZero]+s.Why[emptyLine.reason] == s.Total { // these are not faults
		s.totals(w, prefix)
		return
	}
	for _, skip := range s.First {
		fmt.Fprintf(w, "%s  line %d: %s: %q\n", prefix, skip.Line, skip.Reason, skip.Text)
	}
	if s.Total <= int64(len(s.First)) {
		return
	}
	fmt.Fprintf(w, "%s  totals:\n", prefix)
	s.totals(w, prefix)
}

func (s Skips) totals(w io.Writer, prefix string) {
	for _, reason := range s.Reasons() {
		fmt.Fprintf(w, "%s  %6d  %s\n", prefix, reason.Lines, reason.Text)
	}
}
