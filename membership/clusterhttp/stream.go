package clusterhttp

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

const (
	beat        = 10 * time.Second      // between keep-alive comments on an idle stream
	writeTime   = 10 * time.Second      // the least time that one write may take
	collectTime = 20 * time.Millisecond // spent collecting a history; the next request gets the rest
)

// events serves a stream of server-sent events. It starts after Last-Event-ID, which a
// reconnecting browser sends, or after=ID, and otherwise with the oldest retained event.
func (h *Handler) events(w http.ResponseWriter, r *http.Request) {
	after, err := h.after(cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get("after"), "0"))
	if err != nil {
		refuse(w, err)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx buffers responses by default
	if r.Method == http.MethodHead {
		return // the reply ends with its header, and the client will reuse the connection
	}

	// http.Server.Shutdown waits for handlers without canceling them. So the stream ends when this channel is closed,
	// which happens at the start of the server's shutdown.
	shutdown := h.shutdowns.of(r)

	// Turn the iterator into a channel, so that the loop below can also send keep-alive comments.
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	found := make(chan membership.Event)
	go func() {
		defer close(found) // the node has closed, or the client has disconnected
		for e := range h.cluster.EventsSince(ctx, after) {
			select {
			case found <- e:
			case <-ctx.Done():
				return
			}
		}
	}()

	// Each turn of the loop writes text, and then waits for the next event or keep-alive.
	out := http.NewResponseController(w)
	alive := time.NewTicker(beat)
	defer alive.Stop()
	text := "retry: 500\n\n" // a browser reconnects after that many milliseconds
	for {
		// HTTP/2 resets even an idle stream at its write deadline, so the deadline must be later than the next
		// keep-alive.
		_ = out.SetWriteDeadline(time.Now().Add(beat + writeTime)) // a recorder in a test has none
		if _, err := w.Write([]byte(text)); err != nil || out.Flush() != nil {
			return
		}
		select {
		case e, ok := <-found:
			if !ok {
				return
			}
			text = h.line(e)
		case <-shutdown:
			return
		case <-alive.C:
			text = ":\n\n" // a comment line, which keeps the connection alive
		}
	}
}

// process returns the suffix of event IDs that identifies this process. Every process numbers
// its events from 1.
func (h *Handler) process() string {
	instance := h.cluster.Kernel().Instance()
	return hex.EncodeToString(instance[:8])
}

// after returns the sequence number in an ID from [Handler.id]. For an ID of another process
// it returns the maximum, which causes a Resync. A bare number refers to this process.
func (h *Handler) after(id string) (uint64, error) {
	number, process, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("after=%q: want an event ID", id)
	}
	if process != "" && process != h.process() {
		return math.MaxUint64, nil
	}
	return n, nil
}

// line returns an event in the stream's format. JSON has no raw line breaks that could end
// it early.
func (h *Handler) line(e membership.Event) string {
	data, _ := json.Marshal(withoutBody(e)) // strings, numbers and a time cannot fail
	return fmt.Sprintf("id: %s\ndata: %s\n\n", h.id(e), data)
}

func (h *Handler) id(e membership.Event) string { return fmt.Sprintf("%d-%s", e.Seq, h.process()) }

// withoutBody omits the body of a broadcast, which is application data.
func withoutBody(e membership.Event) Event {
	x := NewEvent(e)
	x.Text, x.Data = "", nil
	return x
}

// A history is the reply to api/v1/history.
type history struct {
	Events []Event `json:"events"` // oldest first
	Last   string  `json:"last"`   // the value of "after" for the next request
}

// history returns the retained events after an ID. The page polls it instead of holding a
// stream, because browsers allow only six HTTP/1.1 connections per host across all tabs.
func (h *Handler) history(w http.ResponseWriter, r *http.Request) {
	past := history{Events: []Event{}, Last: cmp.Or(r.URL.Query().Get("after"), "0")}
	after, err := h.after(past.Last)
	if err != nil {
		refuse(w, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), collectTime)
	defer cancel()
	for e := range h.cluster.EventsSince(ctx, after) {
		past.Events, past.Last = append(past.Events, withoutBody(e)), h.id(e)
	}
	reply(w, past)
}
