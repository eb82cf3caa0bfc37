package placement_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An attacker with the cookie can send any entry to any member, but must not be able to
// alter an operator's signed changes.
func TestForgedEntriesAreUnauthorized(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	operators := []ed25519.PublicKey{make(ed25519.PublicKey, ed25519.PublicKeySize), public}
	operator, forger := placement.NewAuthor(rng), placement.NewAuthor(rng)
	operator.Key = private
	now := start
	write := func(a *placement.Author, e *placement.Entry, id string, op placement.Op) *placement.Entry {
		now = now.Add(time.Second)
		return a.Write(now, e, id, op)
	}
	parse := func(data []byte) *placement.Entry {
		e, err := placement.ParseEntry(data)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	inserted := write(&operator, nil, "b", placement.Op{Reason: placement.Inserted, Weight: 3, By: "a"})
	removed := write(&operator, inserted, "b", placement.Op{Reason: placement.Removed, By: "a"})
	settings := write(&operator, nil, placement.Config, placement.Op{Reason: placement.Updated, By: "a", Settings: &placement.Settings{Weight: 3}})

	older := placement.NewAuthor(rng)
	older.Key = private
	beside := placement.Merge(settings, older.Write(start, nil, placement.Config, placement.Op{Reason: placement.Updated, By: "a", Settings: new(placement.Settings)}))

	// backdated returns e with the timestamp of its newest operation replaced by that of as.
	backdated := func(e, as *placement.Entry) *placement.Entry {
		at := func(e *placement.Entry) []byte { return binary.BigEndian.AppendUint64(nil, e.Latest()) }
		return parse(bytes.Replace(placement.AppendEntry(nil, e), at(e), at(as), 1))
	}
	// replayed returns e with the same operation, timestamp and signature, but the forger as
	// its author.
	replayed := func(e *placement.Entry) *placement.Entry {
		return parse(bytes.Replace(placement.AppendEntry(nil, e), []byte(operator.Actor), []byte(forger.Actor), 1))
	}
	// erased returns an entry whose causal context covers all of the operator's operations,
	// but which holds none.
	erased := func(id string) *placement.Entry {
		data := append([]byte{byte(len(id))}, id...)
		data = append(data, 'S', 1, 1, 0, byte(len(operator.Actor)))
		return parse(append(append(data, operator.Actor...), byte(operator.Count), 0))
	}
	back := write(&forger, removed, "b", placement.Op{Reason: placement.Met, By: "b"})
	for name, tt := range map[string]struct {
		old, new *placement.Entry
		want     bool
	}{
		"signed":                          {nil, inserted, true},
		"signed, after another":           {inserted, removed, true},
		"written by the node itself":      {removed, back, true},
		"the same, at no later time":      {removed, backdated(back, removed), false},
		"concurrent with older settings":  {settings, beside, true},
		"a ring ID":                       {nil, write(&forger, nil, "$ring:0123456789abcdef", placement.Op{Reason: placement.Founded, By: "c"}), true},
		"not signed":                      {nil, write(&forger, nil, "b", placement.Op{Reason: placement.Inserted, By: "a"}), false},
		"an eviction":                     {inserted, write(&forger, inserted, "b", placement.Op{Reason: placement.Evicted, By: "a"}), false},
		"settings by what has their name": {settings, write(&forger, settings, placement.Config, placement.Op{Reason: placement.Updated, By: placement.Config, Settings: new(placement.Settings)}), false},
		"replayed":                        {removed, replayed(inserted), false},
		"gone":                            {settings, erased(placement.Config), false},
	} {
		merged := placement.Merge(tt.old, parse(placement.AppendEntry(nil, tt.new)))
		if got := placement.Authorized(tt.old, merged, operators); got != tt.want {
			t.Errorf("%s: lawful is %v", name, got)
		}
	}
}

// A node's own operation can supersede an operator's, so that later writers never see the
// signed one. A member that missed the node's operation must still accept their writes, even
// if their clocks are behind.
func TestSuccessorOfSupersededSignedOperationIsAuthorized(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 1))
	author := func(key ed25519.PrivateKey) *placement.Author {
		a := placement.NewAuthor(rng)
		a.Key = key
		return &a
	}
	decided := author(private).Write(start.Add(time.Hour), nil, "x", placement.Op{Reason: placement.Inserted, Weight: 3, By: "a"})
	left := author(nil).Write(start, decided, "x", placement.Op{Reason: placement.Left, By: "x"})
	for name, next := range map[string]*placement.Entry{
		"x, in 1970":  author(nil).Write(time.UnixMilli(0), left, "x", placement.Op{Reason: placement.Met, By: "x"}),
		"an operator": author(private).Write(start, left, "x", placement.Op{Reason: placement.Updated, Weight: 5, By: "a"}),
	} {
		if !placement.Authorized(decided, placement.Merge(decided, next), []ed25519.PublicKey{public}) {
			t.Errorf("the write by %s is rejected by a member that missed the leave of x", name)
		}
	}
}

// Without signatures, one node's fast clock does not advance the timestamps of other
// authors.
func TestFastClockDoesNotSpread(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	x, a := placement.NewAuthor(rng), placement.NewAuthor(rng)
	met := x.Write(start.Add(time.Hour), nil, "x", placement.Op{Reason: placement.Met, By: "x"})
	if updated := a.Write(start, met, "x", placement.Op{Reason: placement.Updated, Weight: 5, By: "a"}); !placement.Time(updated.Latest()).Equal(start) {
		t.Errorf("an operation of %v has the time %v", start, placement.Time(updated.Latest()))
	}
}
