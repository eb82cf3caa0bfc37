package placement_test

import (
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A node must preserve unknown fields from later releases, or the tables of old and new
// nodes would never match.
func TestUnknownFieldsAreKept(t *testing.T) {
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
	more := placement.More("").With(200, "later").With(placement.FieldZone, "rack 7")
	e := author.Write(start, nil, "b", placement.Op{Reason: placement.Met, Weight: 3, Addr: "host:123", By: "a", More: more})
	data := placement.AppendEntry(nil, e)
	if want := "08686f73743a313233" + "01067261636b2037" + "c8056c61746572"; !strings.HasSuffix(hex.EncodeToString(data), want) {
		t.Errorf("encoded to %x, want it to end with %s", data, want)
	}
	again, err := placement.ParseEntry(data)
	if err != nil {
		t.Fatal(err)
	}
	if _, op := again.Winner(placement.Latest); op.Zone() != "rack 7" || op.More.Get(200) != "later" || again.Hash() != e.Hash() {
		t.Errorf("it came back as %+v", op)
	}
}

func TestMoreWith(t *testing.T) {
	m := placement.More("").With(3, "c").With(1, "a").With(2, "b")
	if m.Get(1) != "a" || m.Get(2) != "b" || m.Get(3) != "c" || m != placement.More("").With(1, "a").With(2, "b").With(3, "c") {
		t.Errorf("the order of writing shows: %q", m)
	}
	if m = m.With(2, "B"); m.Get(1) != "a" || m.Get(2) != "B" || m.Get(3) != "c" {
		t.Errorf("one changed: %q", m)
	}
	if m = m.With(1, "").With(2, "").With(3, "").With(4, ""); m != "" {
		t.Errorf("none is left, but %q", m)
	}
	long := strings.Repeat("x", 300)
	if m = m.With(9, long).With(1, "a"); m.Get(9) != long || m.Get(1) != "a" {
		t.Errorf("long ones are %q", m)
	}
}

// An operation must have exactly one encoding, or equal tables would have different
// hashes.
func TestFieldsHaveOneEncoding(t *testing.T) {
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
	for name, more := range map[string]placement.More{
		"out of order":           "\x03\x01c\x02\x01b",
		"twice":                  "\x03\x01c\x03\x01c",
		"empty":                  "\x03\x00",
		"longer than all":        "\x03\x02c",
		"a length in two bytes":  "\x03\x81\x00c",
		"half":                   "\x03",
		"number 0":               "\x00\x01a",
		"a zone that is no text": "\x01\x01\xff",
		"cookies of a node":      "\x02\x09123456781",
		"too much":               placement.More("").With(9, strings.Repeat("x", 5000)),
	} {
		e := author.Write(start, nil, "b", placement.Op{Reason: placement.Met, By: "a", More: more})
		if _, err := placement.ParseEntry(placement.AppendEntry(nil, e)); !errors.Is(err, placement.ErrEncoding) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFieldsHaveLimits(t *testing.T) {
	tests := []struct {
		field placement.Field
		most  int
	}{
		{placement.FieldZone, 255},
		{9, 4096 - 3}, // excluding the bytes for the field's number and length
	}
	for _, tt := range tests {
		for more := range 2 {
			op := placement.Op{More: placement.More("").With(tt.field, strings.Repeat("z", tt.most+more))}
			if err := placement.Check("b", op); errors.Is(err, placement.ErrZone) != (more > 0) {
				t.Errorf("field %d of %d bytes: %v", tt.field, tt.most+more, err)
			}
		}
	}
}

func TestParseCookieID(t *testing.T) {
	id := placement.CookieID{0xab, 7: 1}
	if again, ok := placement.ParseCookieID(id.String()); !ok || again != id {
		t.Errorf("%v came back as %v, %t", id, again, ok)
	}
	for _, text := range []string{"", "ab", id.String() + "00", "x" + id.String()[1:]} {
		if id, ok := placement.ParseCookieID(text); ok {
			t.Errorf("%q is taken for %v", text, id)
		}
	}
}

func TestRotate(t *testing.T) {
	id := func(i int) placement.CookieID { return placement.CookieID{7: byte(i)} }
	cookies := placement.Rotate(nil, id(1), placement.CookieUsed)
	cookies = placement.Rotate(cookies, id(2), placement.CookieUsed)
	if len(cookies) != 2 || cookies[0] != (placement.Cookie{id(1), placement.CookieAccepted}) || cookies[1] != (placement.Cookie{id(2), placement.CookieUsed}) {
		t.Errorf("after another is used there are %v", cookies)
	}
	for i := range 100 {
		cookies = placement.Rotate(cookies, id(3+i), placement.CookieDropped)
	}
	if len(cookies) != 64 || cookies[0].ID != id(1) || cookies[1].ID != id(2) || cookies[63].ID != id(102) {
		t.Errorf("after 100 were dropped there are %d: %v", len(cookies), cookies)
	}
}

// Both sides of a partition may rotate cookies. A cookie that either side dropped may have
// leaked, and must not become merely accepted again. One cookie must remain in use.
func TestConcurrentCookieRotations(t *testing.T) {
	rng, now := rand.New(rand.NewPCG(1, 1)), start
	write := func(cookies ...placement.Cookie) *placement.Entry {
		author := placement.NewAuthor(rng)
		now = now.Add(time.Second)
		return author.Write(now, nil, placement.Keys, placement.Op{Reason: placement.Updated, More: placement.CookiesField(cookies)})
	}
	a, b, c, d := placement.CookieID{1}, placement.CookieID{2}, placement.CookieID{3}, placement.CookieID{4}
	one := write(placement.Cookie{a, placement.CookieDropped}, placement.Cookie{b, placement.CookieUsed}, placement.Cookie{c, placement.CookieDropped}, placement.Cookie{d, placement.CookieDropped})
	two := write(placement.Cookie{a, placement.CookieAccepted}, placement.Cookie{c, placement.CookieUsed})
	for _, e := range []*placement.Entry{placement.Merge(one, two), placement.Merge(two, one)} {
		got := e.Cookies(placement.Latest)
		if want := []placement.Cookie{{a, placement.CookieDropped}, {c, placement.CookieUsed}, {d, placement.CookieDropped}}; !slices.Equal(got, want) {
			t.Errorf("the merged cookies are %v", got)
		}
	}
}
