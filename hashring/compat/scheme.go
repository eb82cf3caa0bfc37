package compat

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
)

// A Scheme is the placement algorithm of another system. Each scheme hashes a
// server's name, so a node's ID must be spelled as described here. Names are never
// resolved: "localhost" and "127.0.0.1" are different servers. The zero Scheme is
// invalid.
type Scheme uint8

const (
	// Libmemcached is libmemcached with MEMCACHED_BEHAVIOR_KETAMA_WEIGHTED. An ID is
	// "host:port". A trailing ":11211" is not hashed, so it is optional. A server with
	// a very small share of the weight can own no keys.
	//
	// The ID of a Unix socket is "path:0". An IPv6 host has brackets only if the client was
	// given them. Any other spelling places most keys elsewhere.
	Libmemcached Scheme = iota + 1

	// LibmemcachedPlain is libmemcached with MEMCACHED_BEHAVIOR_KETAMA alone, which
	// hashes keys with Jenkins's one-at-a-time hash instead of MD5. IDs are the same as
	// for [Libmemcached]. Non-ASCII keys are placed as on x86, where C's char is signed.
	LibmemcachedPlain

	// Spymemcached is the KetamaNodeLocator of spymemcached. An ID is "ip:port", or
	// "hostname/ip:port" for a server that was configured by name. The port is always
	// hashed. Weights require Options.Weighted.
	Spymemcached

	// Twemproxy is twemproxy (nutcracker) with "distribution: ketama". An ID is the
	// server's alias if it has one, and otherwise the same as for [Libmemcached], or
	// "path:" for a Unix socket. [New] removes one trailing ":11211" from every ID, but
	// twemproxy hashes an alias whole, so write the alias "a:11211" as "a:11211:11211".
	// See Options.Hash and Options.Tag.
	Twemproxy

	// Nginx is nginx's "hash KEY consistent". An ID is the address exactly as written
	// in the server directive; no default port is added. The empty key has no owner,
	// because nginx balances it by round robin.
	Nginx

	// RingHash is the ring_hash policy of grpc-go. An ID is the endpoint's hash key if
	// it has one, and otherwise "ip:port". A key is the value of the hashed header. See
	// Options.MinSize and Options.MaxSize.
	//
	// Envoy uses the same arithmetic, but visits only healthy hosts, in its own order,
	// and has a default maximum size of 8,388,608. This is derived from Envoy's source,
	// not tested.
	RingHash

	// Groupcache is groupcache's consistenthash package with its default hash. For an
	// HTTPPool, an ID is the peer's whole base URL. It has no weights. See
	// Options.Points.
	Groupcache

	// Stathat is stathat/consistent with its default hash. An ID is the string passed
	// to Add. It has no weights. See Options.Points.
	Stathat

	// GoRedis is the Ring client of go-redis v8 and later, which uses rendezvous
	// hashing. An ID is a key of RingOptions.Addrs, not the address. Only the [HashTag]
	// of a key is hashed. It has no weights.
	GoRedis

	// BuraksezerV0 is buraksezer/consistent v0.10. An ID is the result of a member's String
	// method. It has no weights. See Options.Partitions, Options.Points, Options.Load and
	// Options.Hasher.
	//
	// IDs such as "node1" and "node11" share points in this version, so list the members in
	// the order in which they were added.
	BuraksezerV0

	// BuraksezerV1 is buraksezer/consistent v1.0, and v1.1 with its default ReplicaKey. It has
	// the IDs and options of [BuraksezerV0], but places keys differently.
	BuraksezerV1

	// Serialx is serialx/hashring as of July 2020, with its default hash. An ID is the
	// string passed to New. A node has one point per unit of weight. Omit a node of weight 0:
	// it owns no keys there, whereas 0 means 1 here. The versions of 2018 and 2019 place most
	// keys elsewhere.
	Serialx
)

var schemeNames = [...]string{
	"libmemcached", "libmemcached-plain", "spymemcached", "twemproxy", "nginx",
	"ringhash", "groupcache", "stathat", "goredis", "buraksezer-v0", "buraksezer-v1", "serialx",
}

// Schemes returns all schemes, in the order of their declaration.
func Schemes() []Scheme {
	all := make([]Scheme, len(schemeNames))
	for i := range all {
		all[i] = Scheme(i + 1)
	}
	return all
}

// ParseScheme returns the scheme with the given name: libmemcached,
// libmemcached-plain, spymemcached, twemproxy, nginx, ringhash, groupcache, stathat,
// goredis, buraksezer-v0, buraksezer-v1 or serialx. For any other name, the error wraps
// [hashring.ErrOptions].
func ParseScheme(name string) (Scheme, error) {
	i := slices.Index(schemeNames[:], name)
	if i < 0 {
		return 0, fmt.Errorf("compat: %w", errScheme(name))
	}
	return Scheme(i + 1), nil
}

// String returns the scheme's name, which [ParseScheme] accepts.
func (s Scheme) String() string {
	if !s.valid() {
		return fmt.Sprintf("Scheme(%d)", uint8(s))
	}
	return schemeNames[s-1]
}

// MarshalText returns the scheme's name. The error wraps [hashring.ErrOptions] if s
// is not a defined scheme.
func (s Scheme) MarshalText() ([]byte, error) {
	if !s.valid() {
		return nil, fmt.Errorf("compat: %w", errScheme(uint8(s)))
	}
	return []byte(s.String()), nil
}

// UnmarshalText sets s to the named scheme; see [ParseScheme]. It leaves s unchanged
// on error.
func (s *Scheme) UnmarshalText(text []byte) error {
	parsed, err := ParseScheme(string(text))
	if err == nil {
		*s = parsed
	}
	return err
}

func (s Scheme) valid() bool { return s >= 1 && int(s) <= len(schemeNames) }

func (s Scheme) usesMD5() bool {
	return s == Libmemcached || s == Spymemcached || s == Twemproxy || s == Serialx
}

// partitioned reports whether s maps keys to partitions, and those to servers.
func (s Scheme) partitioned() bool { return s == BuraksezerV0 || s == BuraksezerV1 }

// fixedPoints reports whether s gives each server Options.Points points.
func (s Scheme) fixedPoints() bool { return s == Groupcache || s == Stathat || s.partitioned() }

func errScheme(got any) error {
	if name, ok := got.(string); ok {
		got = fmt.Sprintf("%q", name)
	}
	return fmt.Errorf("scheme %v: want one of %s: %w", got, strings.Join(schemeNames[:], ", "), hashring.ErrOptions)
}

// A KeyHash is the "hash" setting of a twemproxy pool.
type KeyHash uint8

const (
	// FNV1a64 is "fnv1a_64", twemproxy's default. Despite its name, it computes in 32
	// bits. It sign-extends each byte, as twemproxy does on x86. Where C's char is
	// unsigned, as on ARM Linux, twemproxy places non-ASCII keys differently.
	FNV1a64 KeyHash = iota

	// MD5 is "md5".
	MD5
)

var keyHashNames = [...]string{FNV1a64: "fnv1a_64", MD5: "md5"}

// String returns the name of the hash in twemproxy's configuration.
func (h KeyHash) String() string {
	if h > MD5 {
		return fmt.Sprintf("KeyHash(%d)", uint8(h))
	}
	return keyHashNames[h]
}

// MarshalText returns "fnv1a_64" or "md5". The error wraps [hashring.ErrOptions] if h
// is not a defined hash.
func (h KeyHash) MarshalText() ([]byte, error) {
	if h > MD5 {
		return nil, fmt.Errorf("compat: hash %d: want fnv1a_64 or md5: %w", h, hashring.ErrOptions)
	}
	return []byte(h.String()), nil
}

// UnmarshalText sets h to the hash named "fnv1a_64" or "md5". For any other name, the
// error wraps [hashring.ErrOptions] and h is unchanged.
func (h *KeyHash) UnmarshalText(text []byte) error {
	i := slices.Index(keyHashNames[:], string(text))
	if i < 0 {
		return fmt.Errorf("compat: hash %q: want fnv1a_64 or md5: %w", text, hashring.ErrOptions)
	}
	*h = KeyHash(i)
	return nil
}
