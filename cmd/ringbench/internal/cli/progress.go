package cli

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
)

const (
	progressMin   = 2 * time.Second        // shorter work shows no bar
	progressProbe = 250 * time.Millisecond // delay before estimating the total duration
)

// A Progress displays a progress bar with the estimated time remaining. It draws
// only on a terminal, and only for work that will take longer than two seconds. It
// is safe for concurrent use.
type Progress struct {
	mu    sync.Mutex
	w     io.Writer // nil: draw nothing
	what  string
	total int64
	done  int64
	start time.Time
	bar   *progressbar.ProgressBar // nil until the work proves long
}

// NewProgress returns a Progress with the label what, for total steps. It draws on
// w only if w is a terminal. A total below 1 means that the number of steps is
// unknown.
func NewProgress(w io.Writer, what string, total int64) *Progress {
	p := &Progress{what: what, total: total, start: time.Now()}
	if w != nil && IsTerminal(w) {
		p.w = w
	}
	return p
}

// Add records n more completed steps.
func (p *Progress) Add(n int64) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w == nil {
		return
	}
	p.done += n
	if p.bar == nil {
		if !p.long() {
			return
		}
		p.draw()
	}
	// A bar that cannot be drawn must not stop the work.
	p.bar.Describe(p.what + p.left())
	_ = p.bar.Set64(p.done)
}

// Done erases the bar.
func (p *Progress) Done() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Clear()
	}
	p.w, p.bar = nil, nil
}

// long reports whether the work will take longer than progressMin at the rate so
// far.
func (p *Progress) long() bool {
	elapsed := time.Since(p.start)
	if elapsed >= progressMin {
		return true
	}
	if elapsed < progressProbe || p.total < 1 || p.done < 1 {
		return false
	}
	return float64(elapsed)*float64(p.total)/float64(p.done) > float64(progressMin)
}

// left formats the estimated time remaining or, if the total is unknown, the number
// of steps done and their rate.
func (p *Progress) left() string {
	elapsed := time.Since(p.start)
	if p.total < 1 {
		return fmt.Sprintf(", %d so far, %.0f per second", p.done, float64(p.done)/elapsed.Seconds())
	}
	if p.done < 1 || p.done > p.total {
		return ""
	}
	rest := time.Duration(float64(elapsed) * float64(p.total-p.done) / float64(p.done))
	return ", " + rest.Round(time.Second).String() + " left"
}

// draw creates the bar. The bar's built-in estimate is disabled, because it would
// measure from the bar's creation instead of the start of the work.
func (p *Progress) draw() {
	total := p.total
	if total < 1 {
		total = -1
	}
	p.bar = progressbar.NewOptions64(total,
		progressbar.OptionSetWriter(p.w),
		progressbar.OptionSetDescription(p.what),
		progressbar.OptionSetWidth(min(30, max(8, Width(p.w, 80)-len(p.what)-24))),
		progressbar.OptionSetPredictTime(false),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionClearOnFinish(),
		progressbar.OptionSetSpinnerChangeInterval(0), // otherwise the bar starts a goroutine that outlives it
		progressbar.OptionSetTheme(progressbar.Theme{Saucer: "=", SaucerHead: ">", SaucerPadding: ".", BarStart: "[", BarEnd: "]"}),
	)
}
