package mysqlstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const idLen = sha256.Size

// An idRange is the row IDs of a shard, including both bounds. The vindex is the identity, so the name of
// a shard tells its range.
type idRange struct{ name, first, last string }

func allIDs() idRange {
	return idRange{first: strings.Repeat("\x00", idLen), last: strings.Repeat("\xff", idLen)}
}

// readRanges returns the ranges of the shards that serve a keyspace, in order.
func readRanges(ctx context.Context, db *sqlbase.DB, keyspace string) ([]idRange, error) {
	names, err := sqlbase.QueryAll(ctx, db, sqlbase.ScanValue[string], `SHOW VITESS_SHARDS`)
	// A session that targets one shard forwards the statement to its server.
	if number(err) == syntaxError || strings.ContainsAny(keyspace, "@:/[") {
		return nil, errors.New("the data source name selects a shard or replicas, want the primaries of a whole keyspace")
	}
	if err != nil {
		return nil, err
	}
	return parseRanges(names, keyspace)
}

// parseRanges returns the sorted ranges of a keyspace's shards, given names such as "shop/40-80". It ignores the upper
// bound in a name, and ends each range where the next begins, so that the ranges cover all IDs. A range may therefore
// differ from the IDs that its shard holds. That only costs efficiency, because the gateway routes each row itself.
func parseRanges(names []string, keyspace string) (ranges []idRange, _ error) {
	for _, name := range names {
		bounds, ok := strings.CutPrefix(name, keyspace+"/")
		if !ok { // a shard of another keyspace
			continue
		}

		// The part before the hyphen has the leading hexadecimal digits of the shard's first ID. The only shard of an
		// unsharded keyspace may have a name without a hyphen, such as "0", and starts at the lowest ID.
		digits, _, sharded := strings.Cut(bounds, "-")
		if !sharded {
			digits = ""
		}

		// The first ID is these digits, padded with zeros. They may fill at most half of an ID, because unusedRef needs
		// the other half for a random ID within the range.
		start, err := hex.DecodeString(digits)
		if err != nil || len(start) > idLen/2 {
			return nil, fmt.Errorf("invalid shard name %q", name)
		}
		r := allIDs()
		r.name, r.first = name, string(start)+r.first[len(start):]
		ranges = append(ranges, r)
	}

	// The gateway may list the shards in any order. If it lists overlapping shards with the same start, such as "-" and
	// "-80", keep one of them, so that no range is empty.
	slices.SortFunc(ranges, func(a, b idRange) int { return strings.Compare(a.first, b.first) })
	ranges = slices.CompactFunc(ranges, func(a, b idRange) bool { return a.first == b.first })
	if len(ranges) == 0 || ranges[0].first != allIDs().first {
		return nil, sqlbase.Unavailable(fmt.Errorf("the gateway lists no first shard of the keyspace %s", keyspace))
	}

	// Each range ends one ID before the next begins.
	for i, next := range ranges[1:] {
		last := new(big.Int).SetBytes([]byte(next.first))
		last.Sub(last, big.NewInt(1))
		ranges[i].last = string(last.FillBytes(make([]byte, idLen)))
	}
	return ranges, nil
}

// within returns the end of a condition, which limits a query to the range and so to its shard.
func (r idRange) within(t table) string {
	if all := allIDs(); r.first == all.first && r.last == all.last {
		return ""
	}
	return fmt.Sprintf(` AND %s BETWEEN x'%x' AND x'%x'`, t.home, r.first, r.last)
}

// unusedRef returns a random row of the range that belongs to no key.
func (r idRange) unusedRef() ref {
	return stateRef([]byte(r.first[:idLen/2] + rand.Text()[:idLen/2]))
}

// blame adds the name of the shard, if it has one, to an error, which may be nil.
func (r idRange) blame(err error) error {
	if err == nil || r.name == "" {
		return err
	}
	return fmt.Errorf("shard %s: %w", r.name, err)
}
