package main

import (
	"bufio"
	"bytes"
	"context"
	"database/sql"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

func TestLongHistory(t *testing.T) {
	if testing.Short() {
		t.Skip("commits hundreds of posts to a file")
	}
	const sample = 50 // posts, which fill a whole number of pages
	history := testenv.Size(1_200_000, 10_000_000, 10_000_000)
	file := filepath.Join(t.TempDir(), "rooms.db")
	url, stop := serve(t, file)
	posted := 0
	postLines := func(n int) {
		for range n {
			req := testenv.Must(http.NewRequest("POST", url, strings.NewReader(longLine(posted))))
			req.Header.Set("Idempotency-Key", strconv.Itoa(posted))
			resp := testenv.Must(http.DefaultClient.Do(req))
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Fatalf("post %d: %s", posted, resp.Status)
			}
			posted++
		}
	}

	postLines(100_000 / maxLineBytes)
	short := bytesWritten(t, file, func() { postLines(sample) }) / sample
	postLines(history/maxLineBytes - posted)
	long := bytesWritten(t, file, func() { postLines(sample) }) / sample
	t.Logf("a post writes %d bytes with 100 kB of history, and %d with %d kB", short, long, history/1000)
	// Request IDs are hashes, so each changes a page of its own once their index has grown. The tolerance
	// covers that page, and the instance's periodic writes.
	if short < maxLineBytes || long > short*3/2 {
		t.Error("want the same cost, and at least the size of the line")
	}

	// A stream gets the whole history, and the shutdown ends it cleanly.
	client := http.Client{Timeout: 2 * time.Minute}
	resp := testenv.Must(client.Get(url))
	defer resp.Body.Close()
	var events bytes.Buffer
	scanner := bufio.NewScanner(io.TeeReader(resp.Body, &events))
	for scanner.Scan() {
		if scanner.Text() == "data: "+strconv.Quote(longLine(posted-1)) {
			stop()
		}
	}
	if err := scanner.Err(); err != nil {
		t.Errorf("the stream ended with %v", err)
	}
	wantLines(t, &events, 0, posted)
}

// bytesWritten returns the size of the write-ahead log that work produces.
func bytesWritten(t *testing.T, file string, work func()) int64 {
	db := testenv.Must(sql.Open("sqlite", file+"?_pragma=busy_timeout(5000)"))
	defer db.Close()
	testenv.Await(t, time.Minute, "an empty log", func() bool {
		var busy int
		err := db.QueryRow("PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, new(int), new(int))
		return err == nil && busy == 0
	})

	// An open reader keeps SQLite from reusing the log.
	tx := testenv.Must(db.Begin())
	defer tx.Rollback()
	testenv.Must(tx.Exec("SELECT count(*) FROM sqlite_schema"))
	work()
	return testenv.Must(os.Stat(file + "-wal")).Size()
}

// wantLines checks that events has exactly the lines from first up to end, in order.
func wantLines(t *testing.T, events *bytes.Buffer, first, end int) {
	t.Helper()
	next := first
	for field := range strings.SplitSeq(events.String(), "\n") {
		if data, ok := strings.CutPrefix(field, "data: "); ok {
			if data != strconv.Quote(longLine(next)) {
				t.Fatalf("got %.20s, want line %d", data, next)
			}
			next++
		}
	}
	if next != end {
		t.Fatalf("got %d lines from line %d on, want %d", next-first, first, end-first)
	}
}

// serve runs the service on free loopback ports, and returns the URL of a room's lines.
func serve(t *testing.T, file string) (url string, stop func()) {
	ready, done := make(chan struct{}), make(chan struct{})
	config := service.Config{
		Node:     membership.Config{Addr: "127.0.0.1:0"},
		HTTP:     "127.0.0.1:0",
		OnListen: func(_ *membership.Cluster, page string) { url, _, _ = strings.Cut(page, "/cluster") },
		OnReady:  func(*membership.Cluster) { close(ready) },
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer close(done)
		if err := run(ctx, config, file); err != nil {
			t.Error(err)
		}
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		<-done
	})
	t.Cleanup(stop)
	select {
	case <-ready:
	case <-done:
		t.Fatal("the service did not start")
	}
	return url + "/rooms/a/lines", stop
}
