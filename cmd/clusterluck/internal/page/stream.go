package page

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/event"
	"github.com/clusterluck/clusterluck/membership"
)

const (
	beat      = 10 * time.Second // between signs of life on a stream without events
	writeTime = 10 * time.Second // that a reader may take for one
)

// events streams what happens as server-sent events: from the one after Last-Event-ID, as
// a browser says that comes back, or after=ID; otherwise from the first that is kept.
func (s *Server) events(w http.ResponseWriter, r *http.Request) {
	after, err := s.after(cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get("after"), "0"))
	if err != nil {
		refuse(w, err)
		return
	}
	ctx := r.Context()
	found := make(chan membership.Event)
	go func() {
		defer close(found) // the node ended, or the reader did
		for e := range s.cluster.EventsSince(ctx, after) {
			select {
			case found <- e:
			case <-ctx.Done():
				return
			}
		}
	}()
	w.Header().Set("Content-Type", "text/event-stream")
	out := http.NewResponseController(w)
	alive := time.NewTicker(beat)
	defer alive.Stop()
	text := "retry: 500\n\n"
	for {
		_ = out.SetWriteDeadline(time.Now().Add(writeTime)) // a recorder in a test has none
		if _, err := w.Write([]byte(text)); err != nil || out.Flush() != nil {
			return
		}
		select {
		case e, ok := <-found:
			if !ok {
				return
			}
			text = s.line(e)
		case <-alive.C:
			text = ":\n\n"
		}
	}
}

// process tells the events of this process from those of others, which count from 1 as well.
func (s *Server) process() string {
	instance := s.cluster.Kernel().Instance()
	return hex.EncodeToString(instance[:8])
}

// after returns the number that an id of [Server.line] has, or one that this process never comes
// to if the event is of another. A number alone is taken for one of this process.
func (s *Server) after(id string) (uint64, error) {
	number, process, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("after=%q: want an event ID", id)
	}
	if process != "" && process != s.process() {
		return math.MaxUint64, nil
	}
	return n, nil
}

// line is an event on the wire, where the bodies of messages are left out. JSON has no line
// breaks that could end it early.
func (s *Server) line(e membership.Event) string {
	x := event.New(e)
	x.Text, x.Data = "", nil
	data, _ := json.Marshal(x) // texts, numbers and a time: no error
	var b strings.Builder
	fmt.Fprintf(&b, "id: %d-%s\ndata: %s\n\n", e.Seq, s.process(), data)
	return b.String()
}
