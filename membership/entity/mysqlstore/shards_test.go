package mysqlstore

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// offlineShards returns shards that have no database, and so must not be probed.
func offlineShards(ranges []idRange) *shardMap {
	m := &shardMap{engine: new(engine)}
	for _, r := range ranges {
		sh := &shard{idRange: r, peers: m}
		sh.probing.Store(true)
		m.shards = append(m.shards, sh)
	}
	return m
}

func TestPollsOmitOnlyAShardThatIsDown(t *testing.T) {
	const silent, slow = time.Hour, 50 * time.Second
	for _, tt := range []struct {
		name    string
		a, b    time.Duration // until each shard replies
		want    []string
		nextAsk time.Duration // the duration of a second poll
	}{
		{"a slow shard has its caller's time", 0, slow, []string{"a", "b"}, slow},
		{"a silent shard delays one poll", 0, silent, []string{"a"}, 0},
		{"a silent gateway is no shard's fault", silent, silent, nil, time.Minute},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			m := offlineShards([]idRange{{name: "a"}, {name: "b"}})
			delays := map[string]time.Duration{"a": tt.a, "b": tt.b}
			var began time.Time
			for range 2 {
				began = time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
				defer cancel()
				got, err := m.askLive(ctx, func(ctx context.Context, sh *shard) (string, error) {
					select {
					case <-time.After(delays[sh.name]):
						return sh.name, nil
					case <-ctx.Done():
						return "", ctx.Err()
					}
				})
				if !slices.Equal(got, tt.want) || (err != nil) != (tt.want == nil) {
					t.Errorf("%s: got %q and error %v, want %q", tt.name, got, err, tt.want)
				}
			}
			if took := time.Since(began); took != tt.nextAsk {
				t.Errorf("%s: the second poll took %v, want %v", tt.name, took, tt.nextAsk)
			}
		})
	}
}
