package store

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated"
)

func TestWindowGrowsOnlyWithDistance(t *testing.T) {
	for roundTrip, want := range map[time.Duration]int{0: 256, 5 * time.Millisecond: 256, 60 * time.Millisecond: 1024, time.Second: maxWindow} {
		if got := windowFor(roundTrip); got != want {
			t.Errorf("at a round trip of %v, got a window of %d keys, want %d", roundTrip, got, want)
		}
	}
}

func TestImportWaitsForARefusedKeyWhileOthersSucceed(t *testing.T) {
	tests := []struct {
		name                string
		refused, othersMove time.Duration // for how long the store refuses the key, and accepts the others
		want                error
		wantTime            time.Duration
	}{
		{"a short overload", 5 * time.Second, 0, nil, 5 * time.Second},
		{"a slow store", time.Minute, time.Minute, nil, time.Minute},
		{"a store that accepts nothing", time.Hour, 0, replicated.ErrOverloaded, requestTimeout},
		{"a store that ceases to accept keys", time.Hour, time.Minute, replicated.ErrOverloaded, time.Minute + requestTimeout},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			im, start := new(importer), time.Now()
			err := im.outlastOverload(t.Context(), func() error {
				if time.Since(start) < tt.othersMove {
					im.written.Add(1)
				}
				if time.Since(start) < tt.refused {
					return replicated.ErrOverloaded
				}
				return nil
			})
			if took := time.Since(start).Round(time.Second); !errors.Is(err, tt.want) || took != tt.wantTime {
				t.Errorf("%s: got %v after %v, want %v after %v", tt.name, err, took, tt.want, tt.wantTime)
			}
		})
	}
}
