package cli

import (
	"context"
	"time"
)

// Wait sleeps for d. If ctx ends first, it returns ctx.Err().
func Wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
