package record_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
)

func TestAmend(t *testing.T) {
	dot := record.Dot{Count: 2}
	value := func(stamp, deadline, confirmed uint64) record.Record {
		return record.Record{{Dot: dot, Stamp: stamp, Value: []byte("milk"), Deadline: deadline, Confirmed: confirmed}}
	}
	tombstone := func(stamp uint64) record.Record { return record.Record{{Dot: dot, Stamp: stamp}} }
	const now = 10
	tests := []struct {
		name      string
		amendment record.Amendment // to the deadline 30, in view 5
		own, want record.Record
		complete  bool
	}{
		{"a raise keeps the confirmed deadline", record.Raise, value(1, 20, 0), value(5, 30, 20), true},
		{"so does a second one", record.Raise, value(1, 25, 20), value(5, 30, 20), true},
		{"a raise shortens nothing", record.Raise, value(1, 40, 0), value(1, 40, 0), true},
		{"a permanent value stays so", record.Raise, value(1, 0, 0), value(1, 0, 0), true},
		{"a raise revives no expired value", record.Raise, value(1, now, 0), value(1, now, 0), false},
		{"nor a deleted one", record.Raise, tombstone(1), tombstone(1), true},
		{"a raise needs the value", record.Raise, nil, nil, false},
		{"a confirmation counts at any time", record.Confirm, value(1, now, 0), value(5, 30, 0), true},
		{"it leaves a later deadline unconfirmed", record.Confirm, value(1, 40, 20), value(5, 40, 30), true},
		{"a lapse deletes", record.Lapse, value(1, 30, 20), tombstone(5), true},
		{"also a value that has yet to arrive", record.Lapse, nil, tombstone(5), true},
		{"but none with a later deadline", record.Lapse, value(1, 40, 20), value(1, 40, 20), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			complete, err := tt.own.Amend(tt.amendment.Encode(value(5, 30, 0)), now)
			if err != nil || complete != tt.complete || !reflect.DeepEqual(tt.own, tt.want) {
				t.Errorf("got %v, %v, %v, want %v, %v", tt.own, complete, err, tt.want, tt.complete)
			}
		})
	}
}

// The encoding is that of format 3. Never change it.
func TestUnconfirmedDeadlineOpens(t *testing.T) {
	const stored = "\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x01\x02\x85\x80\x80\xc0\x01\x1e\x14milk"
	want := record.Record{{Actor: record.Actor{Nonce: 7}, Count: 1, Stamp: 2, Value: []byte("milk"), Deadline: 30, Confirmed: 20}}
	var got record.Record
	if err := got.Merge([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
}

// FuzzAmend checks that an amendment leaves a valid record, adds no value, and is safe to repeat.
func FuzzAmend(f *testing.F) {
	cells := record.Record{{Value: []byte("milk"), Deadline: 20}}
	for _, a := range []record.Amendment{0, record.Raise, record.Confirm, record.Lapse} {
		f.Add(record.Record{{Value: []byte("milk"), Deadline: 15}}.Encode(), a.Encode(cells))
	}
	f.Fuzz(func(t *testing.T, stored, amendment []byte) {
		var r record.Record
		if r.Merge(stored) != nil {
			return
		}
		before, _ := r.Size()
		_, err := r.Amend(amendment, 10)
		once := r.Encode()
		if err != nil && !bytes.Equal(once, stored) {
			t.Fatalf("the error left %v", r)
		}
		if s, err := record.Summarize(once); err != nil || s.Values > before {
			t.Fatalf("got %v, %v", r, err)
		}
		if _, _ = r.Amend(amendment, 10); !bytes.Equal(r.Encode(), once) {
			t.Fatalf("a repetition left %v", r)
		}
	})
}
