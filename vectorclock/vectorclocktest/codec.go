package vectorclocktest

import (
	"bytes"
	"fmt"
)

func (r *run[C]) comesBack() string {
	if r.impl.Encode == nil || r.impl.Decode == nil {
		return ""
	}
	for _, p := range r.states {
		data, err := r.impl.Encode(p.clock)
		if err != nil {
			return fmt.Sprintf("%v: encode: %v", p.model, err)
		}
		back, err := r.impl.Decode(data)
		if err != nil {
			return fmt.Sprintf("%v: decode: %v", p.model, err)
		}
		if diff := r.same(back, p.clock); diff != "" {
			return fmt.Sprintf("%v: %s", p.model, diff)
		}
	}
	return ""
}

// canonical checks that merging in either order gives the same encoding.
func (r *run[C]) canonical(p, q state[C]) string {
	if r.impl.Encode == nil || r.impl.Decode == nil {
		return ""
	}
	one, err := r.impl.Encode(r.merge(p.clock, q.clock))
	if err != nil {
		return err.Error()
	}
	other, err := r.impl.Encode(r.merge(q.clock, p.clock))
	if err != nil {
		return err.Error()
	}
	if !bytes.Equal(one, other) {
		return fmt.Sprintf("Merge(a, b) encodes to %x, but Merge(b, a) encodes to %x", one, other)
	}
	back, err := r.impl.Decode(one)
	if err != nil {
		return "" // another law reports this
	}
	if again, err := r.impl.Encode(back); err != nil || !bytes.Equal(again, one) {
		return fmt.Sprintf("%x re-encodes to %x after decoding (error: %v)", one, again, err)
	}
	return ""
}

// strict truncates an encoding and flips its bits. Any input that still decodes
// must encode to the same bytes. A truncation can be valid if the encoding is a
// sequence of entries without a count.
func (r *run[C]) strict() string {
	if r.impl.Encode == nil || r.impl.Decode == nil || r.impl.Loose {
		return ""
	}
	data, err := r.impl.Encode(r.states[len(r.states)-1].clock)
	if err != nil {
		return ""
	}
	for n := range data {
		if c, err := r.impl.Decode(data[:n]); err == nil {
			if again, err := r.impl.Encode(c); err != nil || !bytes.Equal(again, data[:n]) {
				return fmt.Sprintf("Decode accepted %x truncated by %d bytes", data, len(data)-n)
			}
		}
	}
	altered := bytes.Clone(data)
	for i := range 8 * len(data) {
		altered[i/8] ^= 1 << (i % 8)
		if c, err := r.impl.Decode(altered); err == nil {
			if again, err := r.impl.Encode(c); err != nil || !bytes.Equal(again, altered) {
				return fmt.Sprintf("Decode accepted %x, which re-encodes to %x (error: %v)", altered, again, err)
			}
		}
		altered[i/8] ^= 1 << (i % 8)
	}
	return ""
}

// leads checks that applying the delta from p to the merge of p and q yields that
// merge.
func (r *run[C]) leads(p, q state[C]) string {
	if r.impl.Delta == nil || r.impl.Apply == nil {
		return ""
	}
	m := r.merge(p.clock, q.clock)
	delta, err := r.impl.Delta(m, p.clock)
	if err != nil {
		return err.Error()
	}
	base := r.impl.Clone(p.clock)
	got, err := r.impl.Apply(base, delta)
	if err != nil {
		return err.Error()
	}
	if diff := r.same(base, p.clock); diff != "" {
		return "Apply modified the base: " + diff
	}
	return r.same(got, m)
}

// ofOneBase checks that a delta is rejected by a clock other than its base.
func (r *run[C]) ofOneBase(p, q state[C]) string {
	if r.impl.Delta == nil || r.impl.Apply == nil || r.same(p.clock, q.clock) == "" {
		return ""
	}
	delta, err := r.impl.Delta(r.merge(p.clock, q.clock), p.clock)
	if err != nil {
		return err.Error()
	}
	if _, err := r.impl.Apply(r.impl.Clone(q.clock), delta); err == nil {
		return "Apply accepted a delta that was made for a different base"
	}
	return ""
}
