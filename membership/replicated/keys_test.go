package replicated

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// listKeys returns the sorted result of Keys.
func listKeys(ctx context.Context, s *Store) (keys []string, err error) {
	for key, err := range s.Keys(ctx) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys, nil
}

func (c *cluster) wantKeys(via string, want ...string) {
	c.Helper()
	if got, err := listKeys(c.Context(), c.store(via)); err != nil || !slices.Equal(got, want) {
		c.Fatalf("%s lists %q, %v, want %q", via, got, err, want)
	}
}

func TestKeys(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.wantKeys("n1")
		for _, key := range []string{"", "deleted", "kept", "\xff\x00"} {
			c.add("n1", key, "")
		}

		// One replica of the quorum has missed a write and a deletion.
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventMerge && r.Node == "n3" {
				return errInjected
			}
			return nil
		})
		c.add("n1", "added", "milk")
		c.ok(c.store("n1").Clear(c.Context(), "deleted"))
		elapse(time.Millisecond)
		c.intercept(nil)
		c.kill("n1")
		c.wantKeys("n3", "", "added", "kept", "\xff\x00")

		for range c.store("n3").Keys(c.Context()) {
			break // the runtime panics if the iteration goes on
		}
		c.kill("n2")
		if _, err := listKeys(c.Context(), c.store("n3")); !errors.Is(err, ErrUnavailable) {
			c.Errorf("without a quorum, got %v, want ErrUnavailable", err)
		}
	})
}
