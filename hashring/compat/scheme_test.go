package compat_test

import (
	"encoding/json"
	"errors"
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
