package failurelog

import (
	"context"
	"log/slog"
	"time"
)

// A Count is the value of an attribute that counts losses. The counts of omitted records are added
// up, and written when the interval ends, so that those in the log add up to the total.
type Count uint64

// LogValue implements [slog.LogValuer].
func (c Count) LogValue() slog.Value { return slog.Uint64Value(uint64(c)) }

// Flush writes the counts that log, a result of [New], has omitted so far.
func Flush(log *slog.Logger) {
	h := log.Handler().(limited).history
	h.mu.Lock()
	var topics []topic
	for of := range h.tallies {
		topics = append(topics, of)
	}
	h.mu.Unlock()

	for _, of := range topics {
		h.writeTally(of)
	}
}

// A topic identifies the records that repeat each other.
type topic struct{ message, subject string }

// A tally stands for the omitted records of one topic.
type tally struct {
	to      slog.Handler
	first   slog.Record
	sum     Count
	repeats int
	timer   *time.Timer
}

// countOf returns the count in a, or 0.
func countOf(a slog.Attr) Count {
	if a.Value.Kind() != slog.KindLogValuer {
		return 0
	}
	n, _ := a.Value.LogValuer().(Count)
	return n
}

// admitCount reports whether r, a record that counts n losses, may be written now. If not, it adds n to a tally, which
// a timer later writes to the handler to.
func (h *history) admitCount(to slog.Handler, r slog.Record, subject string, n Count) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, of := time.Now(), topic{r.Message, subject}
	wait := interval

	// If the topic has a pending tally, the record joins that tally. Otherwise the record may be written now, unless
	// admitLocked refuses it. A refused record begins a tally.
	if h.tallies[of] == nil {
		if _, ok := h.admitLocked(now, r.Message, subject); ok {
			return true
		}
		if last := h.written[r.Message][subject]; last != nil {
			wait -= now.Sub(last.at) // r is a repeat, so its tally is due one interval after the last written record
		} else {
			// The message already has maxSubjects subjects. All further subjects share one tally, which bounds the
			// memory.
			of.subject = "others"
			r = slog.NewRecord(now, r.Level, r.Message, r.PC)
			r.Add("reason", "others", "count", n)
		}
	}

	t := h.tallies[of]
	if t == nil {
		t = &tally{to: to, first: r.Clone(), timer: time.AfterFunc(wait, func() { h.writeTally(of) })}
		h.tallies[of] = t
	}
	t.sum += n
	t.repeats++
	return false
}

// writeTally writes the tally of a topic, if there is one, and begins the topic's next interval.
func (h *history) writeTally(of topic) {
	now := time.Now()
	h.mu.Lock()
	t := h.tallies[of]
	delete(h.tallies, of)
	if last := h.written[of.message][of.subject]; last != nil {
		*last = entry{at: now}
	}
	h.mu.Unlock()
	if t == nil {
		return
	}

	t.timer.Stop()
	r := withCount(t.first, t.sum)
	r.Time = now
	r.AddAttrs(slog.Int("repeats", t.repeats))
	_ = t.to.Handle(context.Background(), r) // a logging error cannot be reported
}

// withCount returns a copy of r whose count is n, as a plain number.
func withCount(r slog.Record, n Count) slog.Record {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if countOf(a) > 0 {
			a.Value = n.LogValue()
		}
		out.AddAttrs(a)
	}
	return out
}
