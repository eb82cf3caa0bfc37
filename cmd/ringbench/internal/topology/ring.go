package topology

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/hashring"
)

// These start the binary encodings of a ring and of a partition table. The version follows.
const (
	ringMagic  = "CLHR"
	tableMagic = "CLPT"
)

// isBinary reports whether an input starts like the binary encoding with the given magic. The
// version is a control character, which tells it from a node named CLPT-1.
func isBinary(start []byte, magic string) bool {
	version, ok := bytes.CutPrefix(start, []byte(magic))
	return ok && len(version) > 0 && version[0] < '\t'
}

// ring reads a ring in hashring's JSON encoding, including its fingerprint.
func (p *parser) ring() error {
	p.top.Form, p.top.how = Ring, "an encoded ring"
	p.identified = true
	// Decoding builds the ring, so check its size first. Errors in this pass are
	// ignored, because decoding reports them.
	var size struct {
		Points int
		Nodes  []hashring.Node
	}
	_ = json.Unmarshal(p.data, &size)
	if err := SizeOf(hashring.Options{Points: size.Points}, size.Nodes).Check(0); err != nil {
		return p.onLine(0, err)
	}
	r, err := hashring.DecodeJSON(p.data, hashring.Limits{Bytes: sizeMax, Nodes: hashring.MaxNodes, Points: hashring.MaxPoints})
	if errors.Is(err, hashring.ErrFingerprint) {
		err = fmt.Errorf("%w; if you edited the nodes, remove version, layout, points, probes and fingerprint, and keep {\"nodes\": ...}", err)
	}
	if err != nil {
		return &Error{File: p.name, Err: err}
	}
	p.useRing(r)
	return nil
}

// binaryRing reads a ring in hashring's binary encoding.
func (p *parser) binaryRing() error {
	p.top.Form, p.top.how = Ring, "an encoded ring"
	p.identified = true

	// Only the decoder learns the size of the ring, which it checks against a limit before it
	// builds it. So raise that limit for as long as such a ring would fit in memory.
	for points := 1 << 18; ; points *= 2 {
		// A node takes as little as five bytes in the input.
		size := Size{Nodes: min(len(p.data)/5, hashring.MaxNodes), Weight: int64(points), PerWeight: 1}
		if err := memory.Check(size.Bytes()); err != nil {
			return p.onLine(0, fmt.Errorf("decoding the ring: %w", err))
		}

		r, err := hashring.Decode(p.data, hashring.Limits{Bytes: sizeMax, Points: points})
		if errors.Is(err, hashring.ErrTooManyPoints) && points < MaxPoints {
			continue
		}
		if err != nil {
			return p.onLine(0, fmt.Errorf("invalid ring: %w", err))
		}
		p.useRing(r)
		return nil
	}
}

// useRing takes the nodes and the options from a decoded ring.
func (p *parser) useRing(r *hashring.Ring) {
	p.top.Options = r.Options()
	p.top.Stated = Stated{Layout: true, Points: true, Probes: true}
	p.top.Nodes = slices.Collect(r.Nodes())
}
