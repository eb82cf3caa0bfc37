package hashring_test

import (
	"errors"
	"regexp"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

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

// FuzzTable checks that any names, weights and key give an error or a listed owner, and
// that the order of the nodes matters only if there are ties.
func FuzzTable(f *testing.F) {
	f.Add(uint8(compat.Nginx), "unix:/a", "[::1]:80", uint8(3), "")
	f.Add(uint8(compat.Nginx), ":", "80", uint8(1), "key")
	f.Add(uint8(compat.Twemproxy), "a:11211", "b", uint8(255), "\xff")
	f.Add(uint8(compat.RingHash), "b", "a", uint8(200), "key")
	f.Add(uint8(compat.Stathat), "1", "11", uint8(0), "111")
	f.Add(uint8(compat.GoRedis), "a", "b", uint8(0), "{a}")
	f.Fuzz(func(t *testing.T, scheme uint8, a, b string, weight uint8, key string) {
		o := compat.Options{Scheme: compat.Scheme(scheme)}
		first, second := hashring.Node{ID: a}, hashring.Node{ID: b, Weight: int(weight)}
		table, err := compat.New(o, first, second)
		if err != nil {
			return
		}
		id, ok := table.Owner(key)
		if ok != (o.Scheme != compat.Nginx || key != "") || ok && id != a && id != b {
			t.Fatalf("Owner = %q, %v", id, ok)
		}
		if other, _ := testenv.Must(compat.New(o, second, first)).Owner(key); other != id && table.Ties() == 0 {
			t.Fatalf("Owner = %q, but %q with the nodes reversed, and there are no ties", id, other)
		}
	})
}
