package compat

import (
	"crypto/fips140"
	"crypto/md5"
	"encoding/binary"
	"hash/crc32"
	"strings"
	"unsafe"
)

// HashTag returns the part of key that Redis clients hash: the bytes between the first
// "{" and the first "}" after it, or the whole key if there are none. Looking up
// HashTag(key) in any [Picker] keeps "{user:1}:cart" and "{user:1}:name" on one node.
func HashTag(key string) string { return between(key, '{', '}') }

func between(key string, left, right byte) string {
	if i := strings.IndexByte(key, left); i >= 0 {
		if n := strings.IndexByte(key[i+1:], right); n > 0 {
			return key[i+1 : i+1+n]
		}
	}
	return key
}

func twemproxyHash(key string, hash KeyHash, tag string) uint32 {
	if tag != "" {
		key = between(key, tag[0], tag[1])
	}
	switch {
	case key == "":
		return 0
	case hash == MD5:
		return md5Word(key)
	}
	// The constants are the low 32 bits of those of 64-bit FNV.
	h := uint32(0x84222325)
	for i := range len(key) {
		h = (h ^ signExtend(key[i])) * 0x1b3
	}
	return h
}

// oneAtATime is Jenkins's one-at-a-time hash.
func oneAtATime[T string | []byte](key T) uint32 {
	var h uint32
	for i := range len(key) {
		h += signExtend(key[i])
		h += h << 10
		h ^= h >> 6
	}
	h += h << 3
	h ^= h >> 11
	return h + h<<15
}

// signExtend converts b as C converts a char on x86.
func signExtend(b byte) uint32 { return uint32(int8(b)) }

// sumMD5 is [md5.Sum], but does not panic with GODEBUG=fips140=only. In that mode [New] succeeds only if the program
// has exempted it, and the table must then work on every goroutine.
func sumMD5(data []byte) (digest [md5.Size]byte) {
	if !fips140.Enforced() {
		return md5.Sum(data)
	}
	fips140.WithoutEnforcement(func() { digest = md5.Sum(data) })
	return digest
}

// md5Word returns the first little-endian word of the MD5 digest of key.
func md5Word(key string) uint32 {
	digest := sumMD5(readOnly(key))
	return binary.LittleEndian.Uint32(digest[:])
}

// serialxHash returns the first half of the MD5 digest of data. It flips the top bit, because
// the original compares signed integers. The second half would only decide a 64-bit collision.
func serialxHash(data []byte) uint64 {
	digest := sumMD5(data)
	return binary.LittleEndian.Uint64(digest[:]) ^ 1<<63
}

func crc(key string) uint32 { return crc32.ChecksumIEEE(readOnly(key)) }

// readOnly returns the bytes of s, which must not be modified. A conversion would
// allocate, because the argument of crc32 escapes to the heap.
func readOnly(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
