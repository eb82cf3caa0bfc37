// Package accesslog generates the access log of a fictional web shop, in the
// combined format of Apache and nginx.
//
// The log is realistic in the ways that affect key placement. A few paths receive
// most requests (a page's weight is 1/rank), visitors browse in sessions and fetch
// each page's images, and traffic varies by hour. Two crawlers visit all pages
// evenly, a scanner requests missing paths, some clients use IPv6, and about one
// line in 700 is malformed. All addresses come from ranges reserved for
// documentation and benchmarks.
//
// The same [Config] produces the same bytes on every platform and Go version,
// because the generator uses only integer arithmetic and PCG's output is fully
// specified. The package keeps no state.
package accesslog

import (
	"bufio"
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
	"time"
)

const (
	// DefaultLines is the number of lines in the bundled log.
	DefaultLines = 45_000
	// MaxLines is the largest number of lines of a log.
	MaxLines = 100_000_000
)

// On average, one line in damage is malformed.
const damage = 700

// Config specifies the log to generate.
type Config struct {
	Lines int // 0 means [DefaultLines]
	Seed  uint64
}

// Write writes a log to w. It returns an error if c is invalid or a write fails.
func Write(w io.Writer, c Config) error {
	if c.Lines == 0 {
		c.Lines = DefaultLines
	}
	if c.Lines < 0 || c.Lines > MaxLines {
		return fmt.Errorf("accesslog: %d lines: want 1 to %d", c.Lines, MaxLines)
	}
	b := bufio.NewWriterSize(w, 1<<16)
	g := newLog(c, b)
	for g.left > 0 {
		if err := g.second(); err != nil {
			return err
		}
	}
	return b.Flush()
}

// A log generates an access log, one second of traffic at a time.
type log struct {
	r        *rand.PCG
	w        *bufio.Writer
	left     int // lines still to write
	now      time.Time
	site     *site
	sessions []*session
	line     []byte
}

func newLog(c Config, w *bufio.Writer) *log {
	g := &log{
		r:    rand.NewPCG(c.Seed, 0x6163636573736c67), // "accesslg"
		w:    w,
		left: c.Lines,
		now:  time.Date(2025, time.March, 3, 0, 0, 0, 0, time.UTC),
	}
	g.site = newSite(g.below)
	g.sessions = append(g.sessions,
		&session{host: "192.0.2.17", agent: crawlers[0], crawl: 1, pause: 60},
		&session{host: "2001:db8:66::249", agent: crawlers[1], crawl: 7, pause: 150})
	return g
}

// below returns a random number in [0, n).
func (g *log) below(n int) int {
	hi, _ := bits.Mul64(g.r.Uint64(), uint64(n))
	return int(hi)
}

// busy returns the probability, in thousandths, that a session starts in any one
// second of the given hour.
func busy(hour int) int {
	return [24]int{14, 10, 7, 6, 5, 7, 12, 21, 31, 39, 44, 45, 44, 42, 44, 44, 44, 41, 42, 46, 50, 44, 33, 22}[hour]
}

// second writes the requests of one second and moves on to the next.
func (g *log) second() error {
	if g.below(1000) < busy(g.now.Hour()) {
		g.sessions = append(g.sessions, g.visitor())
	}
	if g.now.Minute() == 40 && g.now.Second() == 0 && g.now.Hour()%5 == 2 {
		g.sessions = append(g.sessions, g.scanner())
	}
	alive := g.sessions[:0]
	for _, s := range g.sessions {
		if !s.next.After(g.now) {
			if err := g.turn(s); err != nil {
				return err
			}
		}
		if s.crawl > 0 || s.left > 0 {
			alive = append(alive, s)
		}
	}
	clear(g.sessions[len(alive):])
	g.sessions = alive
	g.now = g.now.Add(time.Second)
	return nil
}

// A request holds the fields of a log line, except for the client and the time.
type request struct {
	method, uri string
	status      int
	size        int
	referer     string
}

// emit writes the line for a request, occasionally followed by a malformed line.
func (g *log) emit(s *session, q request) error {
	if g.left == 0 {
		return nil
	}
	if q.referer == "" {
		q.referer = "-"
	}
	size := "-"
	if q.size > 0 {
		size = fmt.Sprint(q.size)
	}
	user := s.user
	if user == "" {
		user = "-"
	}
	g.line = fmt.Appendf(g.line[:0], "%s - %s [%s] \"%s %s HTTP/1.1\" %d %s \"%s\" \"%s\"\n",
		s.host, user, g.stamp(), q.method, q.uri, q.status, size, q.referer, s.agent)
	g.left--
	if _, err := g.w.Write(g.line); err != nil {
		return err
	}
	if g.left > 0 && g.below(damage) == 0 {
		return g.damaged(s)
	}
	return nil
}

func (g *log) stamp() string { return g.now.Format("02/Jan/2006:15:04:05 -0700") }

// damaged writes a line without a valid request, as servers do when a client sends
// TLS to a plaintext port or sends nothing, or when the disk is full.
func (g *log) damaged(s *session) error {
	g.left--
	var err error
	switch g.below(4) {
	case 0:
		_, err = fmt.Fprintf(g.w, "%s - - [%s] \"-\" 408 - \"-\" \"-\"\n", s.host, g.stamp())
	case 1:
		_, err = fmt.Fprintf(g.w, "198.18.%d.%d - - [%s] \"\\x16\\x03\\x01\\x02\\x00\\x01\" 400 226 \"-\" \"-\"\n",
			g.below(256), g.below(256), g.stamp())
	case 2:
		_, err = fmt.Fprintf(g.w, "%s\n", g.line[:20+g.below(50)])
	default:
		_, err = g.w.WriteString("\n")
	}
	return err
}
