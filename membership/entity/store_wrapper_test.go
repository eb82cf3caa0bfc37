package entity_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A translatingStore was written for TxStore alone, and inherits the methods of LeaseStore. It adds
// prefixes to the kinds and to the bodies of messages.
type translatingStore struct {
	*storetest.Memory
	kindPrefix, bodyPrefix string
	claims                 atomic.Int64
}

func (s *translatingStore) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	return s.Memory.Fetch(ctx, s.kindPrefix+kind, key)
}

func (s *translatingStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	c.Kind = s.kindPrefix + c.Kind
	c.Send = slices.Clone(c.Send)
	for i, m := range c.Send {
		c.Send[i].Kind = s.kindPrefix + m.Kind
		c.Send[i].Body = append([]byte(s.bodyPrefix), m.Body...)
	}
	return s.Memory.Commit(ctx, c)
}

func (s *translatingStore) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	s.claims.Add(1)
	rows, err := s.Memory.Claim(ctx, s.kindPrefix+kind, limit)
	for i, m := range rows {
		rows[i].Kind = kind
		rows[i].Body = []byte(strings.TrimPrefix(string(m.Body), s.bodyPrefix))
	}
	return rows, err
}

func (s *translatingStore) Backlog(ctx context.Context, kind string) (entity.Backlog, error) {
	return s.Memory.Backlog(ctx, s.kindPrefix+kind)
}

// A versionCounter keeps its store in a field that has no FetchVersion, so its own is not inherited.
type versionCounter struct {
	entity.TxStore
	fetches, versions atomic.Int64
}

func (s *versionCounter) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	s.fetches.Add(1)
	return s.TxStore.Fetch(ctx, kind, key)
}

func (s *versionCounter) FetchVersion(ctx context.Context, kind, key string) (uint64, error) {
	s.versions.Add(1)
	r, err := s.TxStore.Fetch(ctx, kind, key)
	return r.Version, err
}

func TestViewOfAnActiveKeyReadsOnlyItsVersion(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		s := &versionCounter{TxStore: storetest.NewMemory()}
		b.restart("n1", s)
		b.deposit("a", 5, 5)
		s.fetches.Store(0)
		b.wantBalance("a", 5)
		if fetches, versions := s.fetches.Load(), s.versions.Load(); fetches != 0 || versions != 1 {
			t.Errorf("got %d calls of Fetch and %d of FetchVersion, want 0 and 1", fetches, versions)
		}

		_, version, _ := s.Load(t.Context(), "account", "a")
		if _, err := s.Swap(t.Context(), "account", "a", version, nil); err != nil {
			t.Fatal(err)
		}
		b.wantBalance("a", 0)
	})
}

func TestViewCallsTheFetchOfAWrapper(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		b.store.fetches.Store(0)
		b.wantBalance("a", 5)
		if n := b.store.fetches.Load(); n != 1 {
			t.Errorf("got %d calls of the wrapper's Fetch, want 1", n)
		}
	})
}

func TestWrapperThatTranslatesRowsIsNotBypassed(t *testing.T) {
	tests := []struct {
		name                   string
		kindPrefix, bodyPrefix string
		wantClaims             bool
	}{
		{name: "kinds", kindPrefix: "tenant.", wantClaims: true},
		{name: "bodies", bodyPrefix: "sealed", wantClaims: true},
		{name: "nothing, so it keeps its leases"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
				s := &translatingStore{Memory: storetest.NewMemory(), kindPrefix: tt.kindPrefix, bodyPrefix: tt.bodyPrefix}
				b.restart("n1", s)
				b.remind("dormant", 5*time.Second)
				b.onDeposit.Store(new(journal).hook(0, errOverdrawn))
				b.flood("src", "dst", 1)
				elapse(time.Second / 2)
				b.onDeposit.Store(nil)
				elapse(10 * time.Second)

				b.wantBalance("dormant", alarmCredit)
				b.wantBalance("dst", 1)
				if claimed := s.claims.Load() > 0; claimed != tt.wantClaims {
					t.Errorf("the host called Claim: %t, want %t", claimed, tt.wantClaims)
				}
				if kinds, _ := s.Kinds(t.Context()); len(kinds) > 0 {
					t.Errorf("the queue still has rows of the kinds %q", kinds)
				}
			})
		})
	}
}

func TestIdleHostSpacesOutCostlyClaims(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		name           string
		atStart, later time.Duration // of a claim
		least, most    int64         // claims in a minute
	}{
		{"a backup begins", ms, 60 * ms, 15, 25},
		{"the host starts during a backup", 400 * ms, 400 * ms, 5, 7},
		{"a backup ends", 400 * ms, ms, 100, 120},
		{"the store is only distant", 60 * ms, 60 * ms, 100, 120},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				claimsTake := func(d time.Duration) {
					b.store.before(opClaim, func(ctx context.Context, _ storeOp) error { return spend(ctx, d) })
				}
				claimsTake(tt.atStart)
				b.reopen(struct{ entity.TxStore }{b.store})
				elapse(20 * time.Second)
				claimsTake(tt.later)
				elapse(20 * time.Second)

				b.store.claims.Store(0)
				elapse(time.Minute)
				if n := b.store.claims.Load(); n < tt.least || n > tt.most {
					t.Errorf("got %d claims in a minute, want %d to %d", n, tt.least, tt.most)
				}
				b.enqueueEach(1, "a")
				elapse(11 * time.Second)
				b.wantBalance("a", 1)
			})
		})
	}
}
