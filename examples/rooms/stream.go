package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

const (
	writeTimeout = 5 * time.Second  // drops a browser that has stopped reading, so it cannot delay a shutdown
	keepAlive    = 15 * time.Second // keeps a proxy from closing an idle stream
)

// A cursor is the position of the next line that a browser needs.
type cursor struct{ page, line int }

// String returns the ID of an event, which parseCursor accepts.
func (c cursor) String() string { return fmt.Sprintf("%d-%d", c.page, c.line) }

func parseCursor(s string) (cursor, bool) {
	var c cursor
	_, err := fmt.Sscanf(s, "%d-%d", &c.page, &c.line)
	return c, err == nil && c.page >= 0 && c.line >= 0 && c.String() == s
}

func (c cursor) beyond(room Room) bool {
	return c.page > room.Page || c.page == room.Page && c.line > len(room.Lines)
}

// A stream sends the lines of a room to one browser, as server-sent events.
type stream struct {
	w    http.ResponseWriter
	next cursor
}

// follow sends every line from the cursor on, until ctx ends or a read or a write fails.
func (s *stream) follow(ctx context.Context, h *hub, name string) error {
	f := h.join(name)
	defer h.leave(name)
	var end cursor // of the feed's previous room
	for {
		room, changed := f.latest()
		if end.beyond(room) {
			return errors.New("the room was deleted or restored") // the browser connects again, and reloads
		}
		end = cursor{room.Page, len(room.Lines)}

		// A watch skips states, so the room may have closed any number of pages.
		for s.next.page < room.Page {
			lines, err := readPage(ctx, h.node, name, s.next.page)
			if err != nil {
				return err
			}
			if err := s.send(lines); err != nil {
				return err
			}
			s.next = cursor{page: s.next.page + 1}
		}

		// A browser that comes from another instance can be ahead of this feed.
		var lines []string
		if s.next.page == room.Page {
			lines = room.Lines
		}
		if err := s.send(lines); err != nil {
			return err
		}

		select {
		case <-changed:
		case <-time.After(keepAlive):
		case <-ctx.Done():
			return nil
		}
	}
}

// send sends the remaining lines of the cursor's page. It begins with a comment, so it always writes.
func (s *stream) send(lines []string) error {
	events := []byte(":\n\n")
	for s.next.line < len(lines) {
		data, err := json.Marshal(lines[s.next.line]) // a raw newline would end the field
		if err != nil {
			return err
		}
		s.next.line++
		events = fmt.Appendf(events, "id: %v\ndata: %s\n\n", s.next, data)
	}

	control := http.NewResponseController(s.w)
	control.SetWriteDeadline(time.Now().Add(writeTimeout))
	if _, err := s.w.Write(events); err != nil {
		return err
	}
	if err := control.Flush(); err != nil {
		return err
	}
	control.SetWriteDeadline(time.Time{})
	return nil
}
