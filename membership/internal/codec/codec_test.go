package codec

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func fixed() *rand.Rand { return rand.New(rand.NewPCG(1, 1)) }

// examples returns one message of each kind, with nonzero fields. The last ones add the fields
// for epochs, Fork, further ring IDs, the horizon, and the details of a Reject.
func examples() []message.Message {
	f := filler{rng: fixed()}
	f.author = placement.NewAuthor(f.rng)
	messages := []message.Message{
		&message.Probe{Body: new(liveness.Ping)}, &message.Probe{Body: new(liveness.Ack)},
		&message.Probe{Body: new(liveness.PingReq)}, &message.Probe{Body: new(liveness.Nack)},
		new(message.Hello), new(message.Rumor), new(message.Got), new(message.Sync), new(message.Branches), new(message.Items), new(message.Meet),
		new(message.Welcome), new(message.NotMember), new(message.Reject), new(message.Broadcast), new(message.Have), new(message.Want),
	}
	for i, m := range messages {
		if p, ok := m.(*message.Probe); ok {
			f.fill(reflect.ValueOf(p.Body).Elem())
			if i < 2 {
				f.fill(reflect.ValueOf(&p.Digest).Elem())
				p.Time = 1e9
			}
			if i == 1 {
				p.Asked = 2e9
			}
			continue
		}
		f.fill(reflect.ValueOf(m).Elem())
	}
	const id = 7<<32 | 0xabcdef
	ring := message.Identity{Name: "r", RingIDs: []uint64{1}, Epoch: id}
	tomb := f.author.Write(time.UnixMilli(1e12), nil, "gone", placement.Op{Reason: placement.Left, By: "gone"})
	era := &message.Epoch{ID: id, Parent: 6<<32 | 0x123456, Tombs: []*placement.Entry{tomb}}
	return append(messages,
		&message.Ready{Ring: ring, Table: 2, Votes: []uint64{3, 4}}, &message.Hello{Ring: ring, Features: message.FeatureEpochs},
		&message.Meet{Ticket: 5, Features: message.FeatureEpochs, Epoch: era}, &message.Welcome{Ticket: 5, Epoch: era},
		&message.Fork{Ring: ring, Peer: tomb, Listed: true, Side: message.Side{Live: 4, First: "a"}, Meeting: true, Reply: true},
		&message.Meet{Ticket: 5, MoreIDs: []uint64{8}}, &message.Welcome{Ticket: 5, MoreIDs: []uint64{8}},
		&message.Meet{Ticket: 5, Epoch: epochWithHorizon()}, &message.Welcome{Ticket: 5, Epoch: epochWithHorizon()},
		&message.Reject{Ticket: 5, Reason: message.Removed, Expelled: true}, &message.Reject{Ticket: 5, Reason: message.StaysOut, Referral: "a:1"},
		&message.Reject{Ticket: 5, Reason: message.Evicted, Self: tomb, Peer: tomb},
	)
}

func epochWithHorizon() *message.Epoch {
	return &message.Epoch{ID: 7<<32 | 0xabcdef, Parent: 6<<32 | 0x123456, Horizon: placement.Hybrid(time.UnixMilli(1e12))}
}

// A filler sets every field of a value to nonzero data.
type filler struct {
	rng    *rand.Rand
	author placement.Author
	n      int
}

func (f *filler) fill(v reflect.Value) {
	if v.Type() == reflect.TypeFor[message.Roster]() {
		return // optional, and not in the published vectors
	}
	f.n++
	switch v.Interface().(type) {
	case *placement.Entry:
		e := f.author.Write(time.UnixMilli(1e12), nil, fmt.Sprint("n", f.n), placement.Op{Reason: placement.Updated, Weight: 3, By: "a", Addr: "a:1"})
		v.Set(reflect.ValueOf(e))
		return
	case *liveness.Rec:
		v.Set(reflect.ValueOf(&liveness.Rec{Node: fmt.Sprint("n", f.n), Epoch: 7, Inc: 8, Addr: "a:1", Zone: "z", Meta: []byte("meta")}))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			collection := name == "Epoch" && v.Type() != reflect.TypeFor[liveness.Accusation]()
			rejection := v.Type() == reflect.TypeFor[message.Reject]() && (name == "Self" || name == "Peer")
			if !collection && !rejection && !slices.Contains([]string{"Features", "MoreIDs", "Expelled", "Referral"}, name) {
				f.fill(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		f.fill(v.Index(0))
		f.fill(v.Index(1))
	case reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case reflect.String:
		v.SetString(fmt.Sprint("s", f.n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(f.n%200 + 1))
	default:
		panic(v.Type())
	}
}

// Every field must survive encoding. A field that the codec omits would cause only
// intermittent failures in running clusters.
func TestMessagesRoundTrip(t *testing.T) {
	seen := make(map[byte]bool)
	for _, m := range examples() {
		data, err := AppendMessage(nil, m)
		if err != nil {
			t.Fatal(err)
		}
		seen[data[0]] = true
		got, err := ParseMessage(data)
		if err != nil {
			t.Errorf("%T: %v", m, err)
			continue
		}
		again, err := AppendMessage(nil, got)
		if err != nil || string(again) != string(data) || !equal(reflect.ValueOf(got), reflect.ValueOf(m)) {
			t.Errorf("%T arrives as %+v, was %+v", m, got, m)
		}
	}
	if len(seen) != int(kindFork) {
		t.Errorf("%d kinds of messages were tried, of %d", len(seen), kindFork)
	}
}

// String keys would make up most of a small message, and docs/internals/protocol.md
// specifies integer keys.
func TestMessageKeysAreIntegers(t *testing.T) {
	var names func(v reflect.Value) []string
	names = func(v reflect.Value) (found []string) {
		switch v.Kind() {
		case reflect.Interface:
			return names(v.Elem())
		case reflect.Slice:
			for i := range v.Len() {
				found = append(found, names(v.Index(i))...)
			}
		case reflect.Map:
			for key, value := range v.Seq2() {
				if key.Elem().Kind() == reflect.String {
					found = append(found, key.Elem().String())
				}
				found = append(found, names(value)...)
			}
		}
		return found
	}
	for _, m := range examples() {
		data, err := AppendMessage(nil, m)
		if err != nil {
			t.Fatal(err)
		}
		var body map[any]any
		if err := wire.Unmarshal(data[1:], &body); err != nil {
			t.Fatal(err)
		}
		if found := names(reflect.ValueOf(body)); len(found) > 0 {
			t.Errorf("%T has the keys %q", m, found)
		}
	}
}

// The custom encoder must match the CBOR library, and both must decode alike.
func TestProbeEncodingMatchesCBORLibrary(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	number := func() uint64 { return rng.Uint64() >> rng.IntN(65) }
	for range testenv.Size(2000, 20_000, 20_000) {
		m := &message.Probe{Body: &liveness.Ping{Seq: uint32(number()), Round: uint32(number())}}
		if rng.IntN(2) == 0 {
			m.Body = &liveness.Ack{Seq: uint32(number()), Round: uint32(number()), Reach: rng.IntN(2) == 0}
		}
		if rng.IntN(2) == 0 {
			m.Digest = message.Digest{Placement: number(), Liveness: number(), Broadcasts: number()}
		}
		want, err := appendAny(nil, m)
		got, ok := appendProbe(nil, m)
		if err != nil || !ok || string(got) != string(want) {
			t.Fatalf("%+v %+v is %x, the library makes %x, %v", m.Body, m.Digest, got, want, err)
		}
		back, ok := parseProbe(got)
		if !ok || !equal(reflect.ValueOf(back), reflect.ValueOf(m)) {
			t.Fatalf("%x is read as %+v", got, back)
		}
	}
	for _, other := range []string{"a2010505070506", "a105180501", "a1011805", "a10100"} { // duplicate key, unsorted keys, overlong 5, explicit 0
		data, err := hex.DecodeString(other)
		if err != nil {
			t.Fatal(err)
		}
		if m, ok := parseProbe(append([]byte{kindPing}, data...)); ok {
			t.Errorf("%s is read as %+v, want it left to the library", other, m)
		}
	}
}

// equal is like reflect.DeepEqual, except that it compares entries and records by hash.
func equal(a, b reflect.Value) bool {
	if a.Type() != b.Type() {
		return false
	}
	if a.Kind() == reflect.Pointer && (a.IsNil() || b.IsNil()) {
		return a.IsNil() && b.IsNil()
	}
	if h, ok := a.Interface().(interface{ Hash() uint64 }); ok {
		return h.Hash() == b.Interface().(interface{ Hash() uint64 }).Hash()
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		return equal(a.Elem(), b.Elem())
	case reflect.Struct:
		for i := range a.NumField() {
			if !equal(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Slice, reflect.Array:
		for i := range min(a.Len(), b.Len()) {
			if !equal(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return a.Len() == b.Len()
	}
	return a.Equal(b)
}

// Entries and records are encoded as byte strings. A CBOR map in their place would decode to
// a value without an ID, which the node would forward and no peer could parse.
func TestEntriesWithoutIDAreRejected(t *testing.T) {
	for _, body := range []string{
		"\x05\xa1\x02\xa0", "\x05\xa1\x03\xa0", // Hello: entry, record
		"\x06\xa1\x02\xa0", "\x06\xa1\x03\x81\xa0", "\x06\xa1\x04\x81\xa0", // Rumor: entry, list of entries, of records
		"\x0c\xa1\x08\xa2\x01\x1b\x00\x00\x00\x01\x00\x00\x00\x00\x03\x81\xa0", // Welcome: tombstones of an era
	} {
		if m, err := ParseMessage([]byte(body)); err == nil {
			t.Errorf("%x is read as %+v", body, m)
		}
	}
}

// FuzzParseMessage checks that no input makes the parser panic, and that every accepted
// message survives a round trip.
func FuzzParseMessage(f *testing.F) {
	for _, m := range examples() {
		data, err := AppendMessage(nil, m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte{kindRumor, 0xa1, 0x03, 0x81, 0xf6}) // a list of entries with null in it
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := ParseMessage(data)
		if err != nil {
			return
		}
		again, err := AppendMessage(nil, m)
		if err != nil {
			t.Fatalf("a parsed %T cannot be encoded: %v", m, err)
		}
		if back, err := ParseMessage(again); err != nil || !equal(reflect.ValueOf(back), reflect.ValueOf(m)) {
			t.Fatalf("%+v comes back as %+v, %v", m, back, err)
		}
	})
}

// Each part of a split message repeats the sender's own entry and its ring IDs. These are large
// for a node that has rejoined thousands of times, or a ring that has merged thousands of times.
// They must not then be repeated for every item, or most parts would be dropped.
func TestSplitMessagesHaveBoundedOverhead(t *testing.T) {
	const bodyMax = 4 << 10
	rng := fixed()
	var self *placement.Entry
	for range 200 {
		author := placement.NewAuthor(rng)
		self = author.Write(time.UnixMilli(1e12), self, "a", placement.Op{Reason: placement.Met, Weight: 3, By: "a", Addr: "a:1"})
	}
	author, entries := placement.NewAuthor(rng), make([]*placement.Entry, 400)
	for i := range entries {
		op := placement.Op{Reason: placement.Inserted, Weight: 3, By: "a", Addr: "b:1"}
		entries[i] = author.Write(time.UnixMilli(1e12), nil, fmt.Sprint("b", i), op)
	}
	own := len(placement.AppendEntry(nil, self))
	if own <= bodyMax {
		t.Fatalf("the node's own entry has %d bytes", own)
	}
	ring := message.Identity{RingIDs: make([]uint64, 1000)}
	for i := range ring.RingIDs {
		ring.RingIDs[i] = rng.Uint64()
	}
	for _, m := range []message.Message{
		&message.Rumor{Self: self, Entries: entries}, &message.Items{Self: self, Entries: entries},
		&message.Rumor{Ring: ring, Entries: entries}, &message.Items{Ring: ring, Entries: entries},
	} {
		parts, err := AppendParts(nil, m, bodyMax)
		if err != nil {
			t.Fatal(err)
		}
		bytes := 0
		for _, part := range parts {
			bytes += len(part)
		}
		whole, err := AppendMessage(nil, m)
		if err != nil {
			t.Fatal(err)
		}
		if len(parts) < 2 || bytes > 3*len(whole) {
			t.Errorf("%T of %d bytes goes in %d parts with %d", m, len(whole), len(parts), bytes)
		}
	}
}

// Concurrent joins, or a merge of two rings, can take a table past its ID limit. The saved
// state must still load, or no member could restart.
func TestStateBeyondIDLimitLoads(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	author := placement.NewAuthor(fixed())
	state := effect.State{Rec: liveness.Rec{Node: "a"}}
	const ids = placement.DefaultLimit + 1
	for i := range ids {
		id := fmt.Sprint("n", i)
		state.Entries.Set(author.Write(time.UnixMilli(1e12), nil, id, placement.Op{Reason: placement.Inserted}))
		state.Recs.Set(&liveness.Rec{Node: id})
	}
	data, err := MarshalState(state)
	if err != nil {
		t.Fatal(err)
	}
	again, err := UnmarshalState(data)
	if err != nil || again.Entries.Len() != ids || again.Recs.Len() != ids {
		t.Errorf("of %d ids %d are read, error %v", ids, again.Entries.Len(), err)
	}
}
