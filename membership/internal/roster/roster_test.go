package roster_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/roster"
)

const stored = `{"entries":[{"id":"a","addr":"a:1","key":"AQI=","beat":7,"zone":"z"}],"later":1}`

func TestRecordKeepsItsFormatAndUnknownFields(t *testing.T) {
	r := roster.Parse([]byte(stored))
	r.Put(roster.Entry{ID: "b", Addr: "b:1", Key: []byte{3}, Kinds: []string{"cart"}, Guest: true, Beat: 8})
	const want = `{"entries":[{"id":"a","addr":"a:1","key":"AQI=","beat":7,"zone":"z"},` +
		`{"id":"b","addr":"b:1","key":"Aw==","kinds":["cart"],"guest":true,"beat":8}],"later":1}`
	if got := string(r.Marshal()); got != want || !r.HasKey([]byte{1, 2}) || r.HasKey([]byte{1}) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCrashLoopDisplacesOnlyItsOwnEntries(t *testing.T) {
	var r roster.Record
	for i := range uint64(1000) {
		if i%50 == 0 {
			r.Put(roster.Entry{ID: "live", Beat: i})
		}
		r.Put(roster.Entry{ID: fmt.Sprint(i), Beat: i})
	}
	if len(r.Entries) != roster.MaxEntries || r.Index("live") != 0 {
		t.Errorf("got %d entries, with the live one at %d", len(r.Entries), r.Index("live"))
	}
}

func TestHistoryJudgesAnEntry(t *testing.T) {
	for _, tt := range []struct {
		name, beats                string
		live, expired, unreachable bool
	}{
		{name: "late", beats: "111111"},
		{name: "dead", beats: "1111111", expired: true},
		{name: "without the database", beats: "1111111", live: true},
		{name: "slow", beats: "111111222222"},
		{name: "joining", beats: "12"},
		{name: "healthy", beats: "1234", live: true},
		{name: "partitioned", beats: "1223", unreachable: true},
		{name: "partitioned across a restore", beats: "8912", unreachable: true},
		{name: "partitioned, and then dead", beats: "123333"},
	} {
		var h roster.History
		var r roster.Record
		live := func(string) bool { return tt.live }
		for _, beat := range tt.beats {
			r.Put(roster.Entry{ID: "a", Beat: uint64(beat)})
			h = h.With(r, live)
			h.DeleteExpired(&r, live)
		}
		if expired := r.Index("a") < 0; expired != tt.expired || h.Unreachable("a") != tt.unreachable {
			t.Errorf("%s: expired %v, unreachable %v", tt.name, expired, h.Unreachable("a"))
		}
	}
}

// Whatever the store holds, a process can register, and loses no entry that it has read.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"", "null", "[]", stored, stored[:40], `{"entries":[1,null,{"id":"a"},{"id":"a"}]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := roster.Parse(data)
		r.Put(roster.Entry{ID: "new", Key: []byte{9}})
		again := roster.Parse(r.Marshal())
		if !again.HasKey([]byte{9}) || !bytes.Equal(again.Marshal(), r.Marshal()) {
			t.Errorf("%s became %s", r.Marshal(), again.Marshal())
		}
	})
}
