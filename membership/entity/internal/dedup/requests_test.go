package dedup

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestRequestsAreNeverForgottenEarly(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	expires := now.Add(time.Hour)
	id := func(n int) *protocol.RequestID {
		return protocol.NewRequestID("kind", "key", "m", strconv.Itoa(n), nil)
	}
	isLarge := func(n int) bool { return n%100 == 50 }
	var m Meta
	for n := range maxRequests {
		result := make(protocol.Result, 10)
		if isLarge(n) {
			result = make(protocol.Result, maxRequestResults/4)
		}
		m.AddRequest(id(n), result, now, time.Hour)
	}
	m.Trim(expires.Add(-time.Microsecond))
	data, _ := m.Encode()
	m, err := ParseMeta(data)
	if err != nil || len(data) > maxRequestResults+50*maxRequests {
		t.Fatalf("got %d bytes and error %v", len(data), err)
	}
	for n := range maxRequests {
		r, found := m.LookupRequest(id(n), now)
		if !found || r.Failed() || !isLarge(n) && len(r) != 10 {
			t.Fatalf("request %d: found %t, with a result of %d bytes", n, found, len(r))
		}
	}

	r, _ := m.LookupRequest(id(maxRequests), now)
	if _, err := r.Answer(); !errors.Is(err, protocol.ErrTooManyRequests) {
		t.Errorf("a request beyond the limit got error %v", err)
	}
	if _, found := m.LookupRequest(id(maxRequests), expires); found {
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
		if _, found := m.LookupRequest(id, now); found != tt.want {
			t.Errorf("%+v: found the request: %t", tt, found)
		}
	}
}
