package replay

import (
	"fmt"
	"iter"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
)

// windows divides a trace into windows of a number of keys, or of a duration.
type windows struct {
	set *keys.Set
	n   int

	size int // in keys, or 0 if the windows are by time

	first time.Time // the start of the first window
	span  time.Duration
}

// A run is a series of consecutive requests for one key within one window.
type run struct {
	key      int // the index among the distinct keys
	from, to int // the positions in the trace
	window   int
}

// newWindows returns the windows that c selects.
func newWindows(set *keys.Set, c Config) (*windows, error) {
	if c.Span > 0 {
		return timeWindows(set, c.Span)
	}

	total, size := set.Len(), c.Keys
	if size <= 0 {
		size = max((total+9)/10, 1)
	}
	n := (total + size - 1) / size
	if n > WindowsMax {
		return nil, fmt.Errorf("%w: %d keys give %d windows of %d; the limit is %d", ErrWindow, total, n, size, WindowsMax)
	}
	return &windows{set: set, n: n, size: size}, nil
}

// timeWindows cuts the trace at multiples of the span. A log may be slightly out of
// order, so each key is assigned by its own timestamp.
func timeWindows(set *keys.Set, span time.Duration) (*windows, error) {
	if !set.Timed() {
		return nil, fmt.Errorf("%w: %v is a duration, but the trace has no timestamps; use a number of keys, or set --time-field for a JSON or CSV trace",
			ErrWindow, span)
	}
	first, last := set.Time(0), set.Time(0)
	for i := range set.Records() {
		if at := set.Time(i); at.Before(first) {
			first = at
		} else if at.After(last) {
			last = at
		}
	}

	first = first.Truncate(span)
	if last.Sub(first)/span >= WindowsMax {
		return nil, fmt.Errorf("%w: a trace of %v gives more than %d windows of %v", ErrWindow, last.Sub(first), WindowsMax, span)
	}
	return &windows{set: set, n: int(last.Sub(first)/span) + 1, first: first, span: span}, nil
}

// runs returns an iterator over the trace. A record makes one run for each window that it reaches.
func (w *windows) runs() iter.Seq[run] {
	return func(yield func(run) bool) {
		for i := range w.set.Records() {
			key, from, end := w.set.Record(i)
			for from < end {
				r := run{key: key, from: from, to: end}
				if w.size > 0 {
					r.window = from / w.size
					r.to = from + min(end-from, w.size-from%w.size)
				} else {
					r.window = int(w.set.Time(i).Sub(w.first) / w.span)
				}
				if !yield(r) {
					return
				}
				from = r.to
			}
		}
	}
}

// start returns the start of a window, or nil unless the windows are by time.
func (w *windows) start(i int) *time.Time {
	if w.size > 0 {
		return nil
	}
	at := w.first.Add(time.Duration(i) * w.span)
	return &at
}

// ends returns for each window the number of keys after which it and all earlier
// windows are complete. A trace may be out of order.
func (w *windows) ends() []int {
	ends := make([]int, w.n)
	for r := range w.runs() {
		ends[r.window] = r.to
	}
	for i := 1; i < w.n; i++ {
		ends[i] = max(ends[i], ends[i-1])
	}
	return ends
}

// mostOpen returns the greatest number of windows whose loads are in memory at
// once. It is 1 for a trace in order.
func (w *windows) mostOpen() (most int) {
	ends, started := w.ends(), make([]bool, w.n)
	open, closed := 0, 0
	for r := range w.runs() {
		if !started[r.window] {
			started[r.window], open = true, open+1
			most = max(most, open)
		}
		for ; closed < w.n && ends[closed] <= r.to; closed++ {
			if started[closed] {
				open--
			}
		}
	}
	return most
}
