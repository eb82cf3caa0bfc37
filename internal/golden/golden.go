// Package golden defines the golden files of hashring/compat, which record where
// other programs place keys. The command bench/cmd/record writes the files, and
// the tests of hashring/compat replay them.
package golden

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
)

// KeyCount is the number of generated keys in each case.
const KeyCount = 10_000

// A File holds the answers of one program.
type File struct {
	Program string `json:"program"` // Debian package or Go module
	Version string `json:"version"`
	Cases   []Case `json:"cases"`
}

// A Case is a configuration and the program's answers under it. An owner is an
// index into Nodes, or -1 if the key has no fixed owner.
type Case struct {
	Name string `json:"name"`
	Options

	// Nodes lists the node IDs in the order of the configuration.
	Nodes []string `json:"nodes"`
	// Addrs lists the nodes' addresses if the IDs are aliases.
	Addrs []string `json:"addrs,omitempty"`
	// Weights lists the nodes' weights. The default is 1 for each.
	Weights []int `json:"weights,omitempty"`
	// Down lists the indexes of the nodes that have failed. The owners are then the
	// nodes that the program fails over to.
	Down []int `json:"down,omitempty"`
	// ASCII is set if the program accepts only ASCII keys.
	ASCII bool `json:"ascii,omitempty"`

	// Digest is the [Digest] of the owners of the generated [Keys].
	Digest string `json:"digest"`
	// Owners has the owners of a few more keys, which show where a mismatch lies.
	Owners map[string]int `json:"owners"`
}

// Options mirrors compat.Options. Zero selects the program's default.
type Options struct {
	Hash     string `json:"hash,omitempty"`
	Tag      string `json:"tag,omitempty"`
	Points   int    `json:"points,omitempty"`
	MinSize  int    `json:"minSize,omitempty"`
	MaxSize  int    `json:"maxSize,omitempty"`
	Weighted bool   `json:"weighted,omitempty"`

	Partitions int     `json:"partitions,omitempty"`
	Load       float64 `json:"load,omitempty"`
	// FNV selects [FNV] as the Hasher.
	FNV bool `json:"fnv,omitempty"`
}

// FNV is a hasher other than the default.
type FNV struct{}

// Sum64 returns the 64-bit FNV-1a hash of data.
func (FNV) Sum64(data []byte) uint64 {
	h := fnv.New64a()
	h.Write(data)
	return h.Sum64()
}

// Weight returns the weight of node i.
func (c Case) Weight(i int) int {
	if c.Weights == nil {
		return 1
	}
	return c.Weights[i]
}

// Failed reports whether node i is down.
func (c Case) Failed(i int) bool { return slices.Contains(c.Down, i) }

// Keys returns KeyCount distinct keys of at most 250 bytes, the same in every
// call. They include well-formed and malformed hash tags and, unless ascii is
// set, non-ASCII text. No key contains white space.
func Keys(ascii bool) []string {
	formats := []string{
		"user:%d:%d", "%x%x", "/img/%d.png?v=%d", "{%d}:cart:%d", "a{%d}b{%d}",
		"{}%d{%d}", "%d{%d", "}%d{{%d}}", "a$%d$%d",
	}
	if !ascii {
		formats = append(formats, "cl\u00e9-%d-\u043a\u043b\u044e\u0447-%d", "{\u9375%d}%d\U0001f511")
	}
	keys := make([]string, KeyCount)
	x := uint32(1)
	for i := range keys {
		x = x*1664525 + 1013904223 // a full-period linear congruential generator
		keys[i] = fmt.Sprintf(formats[i%len(formats)], x, i)
		if i%13 == 0 {
			keys[i] += strings.Repeat("x", int(x>>16)%(251-len(keys[i])))
		}
	}
	return keys
}

// Digest returns the first 128 bits of the SHA-256 of the owners, each encoded
// as a big-endian 32-bit integer.
func Digest(owners []int) string {
	b := make([]byte, 0, 4*len(owners))
	for _, o := range owners {
		b = binary.BigEndian.AppendUint32(b, uint32(o))
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}
