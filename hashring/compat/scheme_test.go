package compat_test

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

func TestNamesRoundTrip(t *testing.T) {
	type names struct {
		Schemes []compat.Scheme
		Hashes  []compat.KeyHash
	}
	const text = `{"Schemes":["libmemcached","libmemcached-plain","spymemcached","twemproxy","nginx",` +
		`"ringhash","groupcache","stathat","goredis","buraksezer-v0","buraksezer-v1","serialx"],"Hashes":["fnv1a_64","md5"]}`
	want := names{
		[]compat.Scheme{
			compat.Libmemcached, compat.LibmemcachedPlain, compat.Spymemcached, compat.Twemproxy, compat.Nginx,
			compat.RingHash, compat.Groupcache, compat.Stathat, compat.GoRedis, compat.BuraksezerV0, compat.BuraksezerV1, compat.Serialx,
		},
		[]compat.KeyHash{compat.FNV1a64, compat.MD5},
	}
	if got, err := json.Marshal(want); string(got) != text {
		t.Errorf("Marshal = %s, %v; want %s", got, err, text)
	}
	var got names
	if err := json.Unmarshal([]byte(text), &got); !slices.Equal(got.Schemes, want.Schemes) || !slices.Equal(got.Hashes, want.Hashes) {
		t.Errorf("Unmarshal = %v, %v; want %v", got, err, want)
	}
	if !slices.Equal(compat.Schemes(), want.Schemes) {
		t.Errorf("Schemes = %v, want %v", compat.Schemes(), want.Schemes)
	}
}

func TestUndefinedValuesHaveNoName(t *testing.T) {
	for want, v := range map[string]interface {
		String() string
		MarshalText() ([]byte, error)
	}{"Scheme(0)": compat.Scheme(0), "Scheme(13)": compat.Scheme(13), "KeyHash(2)": compat.KeyHash(2)} {
		if _, err := v.MarshalText(); !errors.Is(err, hashring.ErrOptions) || v.String() != want {
			t.Errorf("%s: String = %q, and MarshalText = %v; want ErrOptions", want, v, err)
		}
	}
}

// FuzzNames checks that only exact names parse, and that an error changes nothing.
func FuzzNames(f *testing.F) {
	for _, name := range []string{"", "nginx", "Nginx", "nginx ", "md5", "fnv1a_64", "Scheme(0)"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		s, h := compat.Stathat, compat.MD5
		if err := s.UnmarshalText([]byte(name)); err == nil && s.String() != name ||
			err != nil && (s != compat.Stathat || !errors.Is(err, hashring.ErrOptions)) {
			t.Errorf("scheme %v, error %v", s, err)
		}
		if err := h.UnmarshalText([]byte(name)); err == nil && h.String() != name ||
			err != nil && (h != compat.MD5 || !errors.Is(err, hashring.ErrOptions)) {
			t.Errorf("hash %v, error %v", h, err)
		}
	})
}

// FuzzHashTag compares HashTag with the rule written as a regular expression.
func FuzzHashTag(f *testing.F) {
	for _, key := range []string{"", "a", "{a}", "{}a{b}", "a{b", "}a{b}", "{{a}}", "{a}{b}", "{\xff\n}"} {
		f.Add(key)
	}
	rule := regexp.MustCompile(`^[^{]*\{([^}]+)\}`)
	f.Fuzz(func(t *testing.T, key string) {
		want := key
		if m := rule.FindStringSubmatch(key); m != nil {
			want = m[1]
		}
		// go-redis strips the tag before a Table strips it again.
		if got := compat.HashTag(key); got != want || compat.HashTag(got) != want {
			t.Errorf("HashTag(%q) = %q, then %q; want %q", key, got, compat.HashTag(got), want)
		}
	})
}
