package dedup

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestReceiptsNeverLetACallRunTwice(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	call := func(client, seq, lowWater uint64, began time.Time) *protocol.Invocation {
		return &protocol.Invocation{Client: client, Seq: seq, LowWater: lowWater, Began: began.UnixMicro()}
	}
	var m Meta
	check := func(name string, inv *protocol.Invocation, want string) {
		t.Helper()
		data, err := m.Encode()
		if err == nil {
			m, err = ParseMeta(data)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := "run"
		if _, found, err := m.Lookup(inv); found {
			got = "receipt"
		} else if errors.Is(err, protocol.ErrExpired) {
			got = "refused"
		}
		if got != want || len(data) > maxReceiptBytes+32 {
			t.Errorf("%s: got %s with %d bytes, want %s", name, got, len(data), want)
		}
	}
	m.Add(call(1, 5, 3, start), protocol.Result{protocol.ResultReply, 1}, start)
	check("repeated", call(1, 5, 3, start), "receipt")
	check("open, and overtaken", call(1, 4, 3, start), "run")
	check("closed before it arrived", call(1, 2, 2, start), "refused")
	m.Add(call(1, 6, 6, start), protocol.Result{protocol.ResultReply, 1}, start)
	check("closed", call(1, 5, 3, start), "refused")

	m.Trim(start.Add(-sessionTTL)) // a host whose clock is behind
	check("expired", call(1, 6, 6, start), "refused")
	check("as old as an expired one", call(2, 1, 1, start), "refused")
	check("newer", call(2, 1, 1, start.Add(time.Microsecond)), "run")

	later := start.Add(time.Hour)
	for seq := range uint64(30_000) {
		m.Add(call(3, seq+1, 1, later), protocol.Result{protocol.ResultReply, 1}, later)
	}
	m.Add(call(4, 1, 1, later), protocol.Result{protocol.ResultReply, 1}, later.Add(time.Second))
	m.Trim(later)
	check("beyond the size limit", call(3, 1, 1, later), "refused")
	check("newest session", call(4, 1, 1, later), "receipt")
}

// Later releases must read this encoding, and may add entries to it.
func TestMetaEncodingIsStable(t *testing.T) {
	const data = "\xa4\x01\x05\x02\x06\x03\x81\x85\x07\x02\x08\x09\x81\x82\x02\x42\x00\x01\x18\x63\x61x"
	m, err := ParseMeta([]byte(data))
	r, found, _ := m.Lookup(&protocol.Invocation{Client: 7, Seq: 2})
	again, _ := m.Encode()
	if err != nil || m.Alarm != 5 || m.expired != 6 || !found || string(r) != "\x00\x01" || string(again) != data {
		t.Errorf("got %+v, %v, which encodes as %q", m, err, again)
	}
}

// The encoder is written by hand, so the decoder checks it at each boundary of an integer's width.
func TestMetaRoundTrip(t *testing.T) {
	for _, n := range []uint64{0, 23, 24, 1<<8 - 1, 1 << 8, 1<<16 - 1, 1 << 16, 1<<32 - 1, 1 << 32, 1<<63 - 1, 1 << 63, 1<<64 - 1} {
		s := session{Client: n, LowWater: n + 1, Began: int64(n), Written: ^int64(n), Receipts: []receipt{{Seq: n, Result: make([]byte, 1+n%(1<<17))}}}
		want := Meta{Alarm: store.AlarmTime(n), expired: -int64(n), sessions: slices.Repeat([]session{s}, 1+int(n%29))}
		want.Occurrences = Occurrences{Fired: store.AlarmTime(n), Salts: []Salt{{Index: int(n % 300), At: store.AlarmTime(n), Value: n}}}
		want.Alarms = Alarms{{}, {At: store.AlarmTime(n | 1), NotBefore: store.AlarmTime(n)}}
		data, _ := want.Encode()
		got, err := ParseMeta(data)
		if got.unknown = nil; err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%d: the meta changed in a round trip, with error %v", n, err)
		}
	}
}

// Metadata that parses must survive being written back.
func FuzzParseMeta(f *testing.F) {
	f.Add([]byte("\xa0"))
	f.Add([]byte("\xa2\x03\x81\x85\x07\x02\x08\x09\x81\x82\x02\x42\x00\x01\x18\x63\x61x")) // a receipt and an unknown entry
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := ParseMeta(data)
		if err != nil {
			return
		}
		first, err := m.Encode()
		if err != nil {
			return // the commit fails, and the record is kept
		}
		m, err = ParseMeta(first)
		if second, _ := m.Encode(); err != nil || !bytes.Equal(first, second) {
			t.Fatalf("%x was written as %x, and then as %x: %v", data, first, second, err)
		}
	})
}
