// Package history is what happened in a run of real processes, and whether that breaks a
// promise. Who runs them writes down what was done and what was answered; [Check] reads
// that and nothing else, so that a run can be judged again later, and elsewhere.
package history

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// A Line is one thing that happened. One of its pointers is set.
type Line struct {
	At   time.Duration `json:"at"`             // in ns since the run began
	Took time.Duration `json:"took,omitempty"` // until its end

	Run    *Run    `json:"run,omitempty"`
	Call   *Call   `json:"call,omitempty"`
	Change *Change `json:"change,omitempty"`
	View   *View   `json:"view,omitempty"`
	Fault  *Fault  `json:"fault,omitempty"`
	Life   *Life   `json:"life,omitempty"`
	Usage  *Usage  `json:"usage,omitempty"`
}

// A Run is the first line: what ran, and how quickly things must be well again.
type Run struct {
	Seed    uint64        `json:"seed"`
	Network string        `json:"network"`
	Nodes   []string      `json:"nodes"`
	Down    time.Duration `json:"down"`   // after that a dead node is reported down
	Settle  time.Duration `json:"settle"` // after that nothing is left of a trouble that has ended
}

// An Outcome says what is known of something that was asked for.
type Outcome string

// Outcomes.
const (
	Done    Outcome = "done"    // it was done, and the answer came
	Refused Outcome = "refused" // it was certainly not done
	Unknown Outcome = "unknown" // it may have been done, or not
)

// A Call had the counter of a node count one more, or only tell how far it is.
type Call struct {
	Node    string  `json:"node"`
	Read    bool    `json:"read,omitempty"` // nothing was to be counted
	Token   uint64  `json:"token"`
	Echo    uint64  `json:"echo,omitempty"`  // the token in the answer
	Total   uint64  `json:"total,omitempty"` // in the answer
	Outcome Outcome `json:"outcome"`
	Error   string  `json:"error,omitempty"`
}

// A Change is what an operator asked for. The node has Weight after it, 0 if it is out. It is
// idle if the node was so already, by what the member knew that was asked: then it decides
// nothing, and what that member is yet to hear of counts.
type Change struct {
	Do      string  `json:"do"`
	Node    string  `json:"node"`
	Weight  int     `json:"weight,omitempty"`
	Via     string  `json:"via"` // who was asked
	Idle    bool    `json:"idle,omitempty"`
	Outcome Outcome `json:"outcome"`
	Error   string  `json:"error,omitempty"`
}

// A View is what a node says of the ring, and of who is alive.
type View struct {
	Node   string            `json:"node"`
	Error  string            `json:"error,omitempty"` // it did not answer
	Alone  bool              `json:"alone,omitempty"`
	Digest uint64            `json:"digest,omitempty"`
	Ring   map[string]int    `json:"ring,omitempty"` // weights
	Status map[string]string `json:"status,omitempty"`
}

// Machine is the kind of a fault that nobody planned: the machine had no time for this.
const Machine = "machine"

// A Fault began, or ended.
type Fault struct {
	N     int      `json:"n"` // the same in both lines
	Kind  string   `json:"kind"`
	Nodes []string `json:"nodes"` // that are in trouble, or whose ways are
	Dead  string   `json:"dead,omitempty"`
	Text  string   `json:"text,omitempty"`
	Over  bool     `json:"over,omitempty"`
}

// A Life is the beginning or the end of a process.
type Life struct {
	Node  string `json:"node"`
	State string `json:"state"` // up, killed, died, or fails: it does not start
	Text  string `json:"text,omitempty"`
}

// States of a [Life].
const (
	Up     = "up"
	Killed = "killed"
	Died   = "died"
	Fails  = "fails"
)

// A Usage is what a process has of the system's.
type Usage struct {
	Node  string `json:"node"`
	Files int    `json:"files"`
	RSS   uint64 `json:"rss"`
}

// A Writer writes lines, for any number of goroutines at once.
type Writer struct {
	mu    sync.Mutex
	out   *bufio.Writer
	json  *json.Encoder
	err   error
	began time.Time
}

// NewWriter returns a writer whose time begins now.
func NewWriter(w io.Writer) *Writer {
	out := bufio.NewWriter(w)
	return &Writer{out: out, json: json.NewEncoder(out), began: time.Now()}
}

// Now returns the time of the history.
func (w *Writer) Now() time.Duration { return time.Since(w.began) }

// Write writes a line about what began at a time and ends now. The first error is that of
// [Writer.Flush].
func (w *Writer) Write(at time.Duration, l Line) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.At, l.Took = at, w.Now()-at
	if w.err == nil {
		w.err = w.json.Encode(l)
	}
}

// Note writes a line about what happens now.
func (w *Writer) Note(l Line) { w.Write(w.Now(), l) }

// Flush writes what waits in memory.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.err, w.out.Flush())
}

// recordMax limits the size of one record, in bytes. A whole history has no limit, because
// it grows with the duration of the run.
const recordMax = 4 << 20

// Read returns the lines of a history. If the last was cut off, as when the run was
// killed, it is left out.
func Read(r io.Reader) ([]Line, error) {
	var (
		lines   []Line
		pending bytes.Buffer // the input after the last record
		breaks  int          // line ends before pending
	)
	limited := &io.LimitedReader{R: io.TeeReader(textfile.NewReader(r), &pending)}
	for d := json.NewDecoder(limited); ; {
		var l Line
		start := d.InputOffset()
		limited.N = recordMax + 1 - int64(pending.Len())
		err := d.Decode(&l)
		switch ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF); {
		case ended && limited.N <= 0:
			return nil, fmt.Errorf("record %d: %w", len(lines)+1, &textfile.LimitError{Limit: recordMax})
		case ended:
			return lines, nil
		case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)):
			// Decode the record again on its own line, to get its position in the file.
			text := append(bytes.Repeat([]byte("\n"), breaks), pending.Bytes()...)
			return nil, textfile.JSONError(text, json.NewDecoder(bytes.NewReader(text)).Decode(&l))
		case err != nil:
			return nil, err
		}
		size := d.InputOffset() - start
		line, _ := textfile.Position(pending.Next(int(size)), size)
		lines, breaks = append(lines, l), breaks+line-1
	}
}
