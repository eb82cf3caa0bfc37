package keys

import (
	"context"
	"fmt"
	"hash/crc32"
)

// A survey samples one distinct key in surveyRate. It refuses a file only if the sample
// exceeds the limit by surveyMargin, which is over 5 standard errors at the default limit
// for keys of up to 1 KiB.
const (
	surveyRate   = 64
	surveyMargin = 1.05
)

// survey reads a file without keeping its keys, and returns an error wrapping
// [ErrTooLarge] as soon as it is evident that they exceed the limits. That is many times
// faster than loading them until the limit is reached.
func (s *Source) survey(ctx context.Context, limits Limits) error {
	table := crc32.MakeTable(crc32.Castagnoli)
	sample := make(map[string]bool)
	keys, bytes := 0, int64(0)
	again := *s // Each records its notes in the source
	_, err := again.Each(ctx, Config{}, func(r Record) error {
		if keys++; keys > limits.Keys {
			return fmt.Errorf("more than %d keys: %w; use a subset", limits.Keys, ErrTooLarge)
		}
		// The multiplication mixes the bits of the CRC, which is linear in the key.
		if crc32.Checksum(r.Key, table)*0x9e3779b1 >= 1<<32/surveyRate || sample[string(r.Key)] {
			return nil
		}
		sample[string(r.Key)] = true
		if bytes += surveyRate * (int64(len(r.Key)) + keyOverhead); float64(bytes) > surveyMargin*float64(limits.Bytes) {
			return fmt.Errorf("the first %d lines have about %d distinct keys, which take more than %d MiB: %w; use a subset",
				r.Line, surveyRate*len(sample), limits.Bytes>>20, ErrTooLarge)
		}
		return nil
	})
	return err
}
