package ring

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// copyTimeout is the default of --timeout while a replicated store copies the keys of a departing node.
// A handoff that times out is taken back.
const copyTimeout = time.Hour

// departureContext returns the context for a request that takes nodes out of the ring, in place of the
// context asking, which is from [app.Env.Ask]. Until stop is called, it reports the progress of replicated stores.
func departureContext(ctx, asking context.Context, e *app.Env, o membership.Operator) (_ context.Context, stop func(), err error) {
	state, err := o.State(asking)
	if err != nil {
		return nil, nil, err
	}
	stores, err := report.StoresOf(asking, o, state)
	if err != nil {
		return nil, nil, err
	}
	if len(stores) == 0 {
		ctx, cancel := e.DrainContext(ctx)
		return ctx, cancel, nil
	}

	ctx, cancel := e.ContextWithDefault(ctx, copyTimeout)
	var reporting sync.WaitGroup
	reporting.Go(func() { reportProgress(ctx, e, o) })
	return ctx, func() { cancel(); reporting.Wait() }, nil
}

// reportProgress shows the unsettled stores until ctx ends.
func reportProgress(ctx context.Context, e *app.Env, o membership.Operator) {
	progress := report.NewProgress(e)
	for cli.Wait(ctx, report.ProgressInterval) == nil {
		asking, cancel := context.WithTimeout(ctx, 2*report.ProgressInterval)
		census, _ := o.Census(asking) // the request itself reports a failure of the node
		cancel()
		progress.Show(census)
	}
}
