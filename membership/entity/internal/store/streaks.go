package store

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// An activity counts as refused once it has always failed for refusalTime, without a pause of refusalGap.
const (
	refusalTime = 10 * time.Second
	refusalGap  = 15 * time.Second
)

// An activity is a use of the store that can fail while the others work, or a set of them.
type activity uint8

const (
	writing activity = 1 << iota
	writingDocuments
	writingRequests
	sendingMessages
	readingQueue
	changingQueue

	activityCount          = iota
	allActivities activity = 1<<activityCount - 1
)

func activitiesOf(w *Commit) activity {
	set := writing
	if w.SetDocument {
		set |= writingDocuments
	}
	if len(w.Requests) > 0 {
		set |= writingRequests
	}
	if len(w.Send) > 0 {
		set |= sendingMessages
	}
	return set
}

// A streak is a run of failures of one activity. It is immutable.
type streak struct {
	first, last time.Time
	key         string // of the last, if it was a write
	err         error  // of the last
	severalKeys bool
}

// streaks holds the streak of each activity, or nil after a success. It is safe for concurrent use.
type streaks [activityCount]atomic.Pointer[streak]

func (s *streaks) end(set activity) {
	for i := range s {
		if set&(1<<i) != 0 {
			s[i].Store(nil)
		}
	}
}

// extend adds a failure to the streak of each activity in set. A concurrent success can end a streak after
// extend has loaded it. Storing the longer streak would then report a working store as failing, so the
// failure is discarded if the streak has changed.
func (s *streaks) extend(set activity, key string, err error) {
	now := time.Now()
	for i := range s {
		if set&(1<<i) == 0 {
			continue
		}
		next := &streak{first: now, last: now, key: key, err: err}
		old := s[i].Load()
		if old != nil && now.Sub(old.last) <= refusalGap {
			next.first = old.first
			next.severalKeys = old.severalKeys || old.key != key
		}
		s[i].CompareAndSwap(old, next)
	}
}

func (s *streaks) refusal() error {
	for i := range s {
		if run := s[i].Load(); run != nil && run.refuses(1<<i) {
			return errors.New(withoutKey(protocol.OutcomeOf(run.err).Text, run.key))
		}
	}
	return nil
}

func (s *streak) refuses(a activity) bool {
	// Such writes may be rare, and the fault of a single key is not that of the store.
	if (a == writingDocuments || a == sendingMessages) && !s.severalKeys {
		return false
	}
	return s.last.Sub(s.first) >= refusalTime && time.Since(s.last) <= refusalGap
}

// withoutKey replaces a key in the text of an error, whether it is quoted or not. It spares longer
// words that contain the key, or a key such as "e" would make the text unreadable.
func withoutKey(text, key string) string {
	const placeholder = "KEY"
	text = strings.ReplaceAll(text, strconv.Quote(key), placeholder)
	var b strings.Builder
	for key != "" {
		before, after, found := strings.Cut(text, key)
		if !found {
			break
		}
		b.WriteString(before)
		previous, _ := utf8.DecodeLastRuneInString(b.String())
		next, _ := utf8.DecodeRuneInString(after)
		if isAlphanumeric(previous) || isAlphanumeric(next) {
			b.WriteString(key)
		} else {
			b.WriteString(placeholder)
		}
		text = after
	}
	return b.String() + text
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
