package dedup

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestRequestsAreNeverForgottenEarly(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	expires := now.Add(time.Hour)
	id := func(n int) *protocol.RequestID {
		return protocol.NewRequestID("kind", "key", "m", strconv.Itoa(n), nil)
	}
	isLarge := func(n int) bool { return n%100 == 50 }
	var m Meta
	for n := range MaxRequests {
		result := make(protocol.Result, 10)
		if isLarge(n) {
			result = make(protocol.Result, maxRequestResults/4)
		}
		m.AddRequest(id(n), result, now, time.Hour)
		m.LimitResults()
	}
	m.Trim(expires.Add(-time.Microsecond))
	data, _ := m.Encode()
	m, err := ParseMeta(data)
	if err != nil || len(data) > maxRequestResults+50*MaxRequests {
		t.Fatalf("got %d bytes and error %v", len(data), err)
	}
	for n := range MaxRequests {
		r, found := m.FindRequest(id(n).Name, now)
		if !found || r.ID != *id(n) || !isLarge(n) && len(r.Result) != 10 {
			t.Fatalf("request %d: found %t, with a result of %d bytes", n, found, len(r.Result))
		}
	}

	if err := m.CheckRoom(1); !errors.Is(err, protocol.ErrTooManyRequests) {
		t.Errorf("a request beyond the limit got error %v", err)
	}
	if _, found := m.FindRequest(id(0).Name, expires); found || m.CheckRoom(1) != nil {
		t.Error("expired requests count toward the limit")
	}
}

func TestLimitRequests(t *testing.T) {
	began := time.Unix(1_700_000_000, 0)
	now := began.Add(time.Hour)
	id := protocol.NewRequestID("kind", "key", "m", "id", nil)
	for _, tt := range []struct {
		keep          time.Duration
		oldHost, want bool
	}{
		{time.Hour, false, false},
		{time.Hour + time.Second, false, true},
		{time.Minute, true, true}, // the time of its request is unknown
	} {
		var m Meta
		m.AddRequest(id, protocol.Result{protocol.ResultReply}, began, 24*time.Hour)
		if tt.oldHost {
			m.requests = append(m.requests, request{Expires: m.requests[0].Expires})
		}
		m = Unpack(m.Pack(), now)
		m.LimitRequests(tt.keep, now)
		if _, found := m.FindRequest(id.Name, now); found != tt.want {
			t.Errorf("%+v: found the request: %t", tt, found)
		}
	}
}

func TestMovedRequests(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	move := func(m *Meta, at time.Time) store.Request {
		m.AddRequest(new(protocol.RequestID), protocol.Result{protocol.ResultReply}, at, time.Hour)
		return m.MoveRequests(at)[0]
	}
	var m Meta
	abandoned := move(new(Meta), now.Add(-time.Second))
	own := move(&m, now)
	packed := m.Pack()
	later := move(&m, now.Add(-time.Minute)) // by a host whose clock is behind

	moved := Unpack(packed, now).Moved
	if !moved.Has(own, now) || moved.Has(own, now.Add(time.Hour)) || moved.Has(abandoned, now) || moved.Has(later, now) {
		t.Errorf("%+v must have only the row %+v, for an hour", moved, own)
	}
	var released struct {
		Requests []request `cbor:"9,keyasint"`
	}
	if wire.Unmarshal([]byte(packed), &released) == nil {
		t.Error("a host of commit 1885cef would accept the key, and miss its rows")
	}
}
