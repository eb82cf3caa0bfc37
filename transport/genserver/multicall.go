package genserver

import (
	"context"
	"iter"
)

// A Result is the outcome of one of the calls made by [MultiCall].
type Result[Rep any] struct {
	// Reply is the server's reply, or the zero value if the call failed.
	Reply Rep

	// Err is the error that [Call] returned, or nil.
	Err error
}

// MultiCall returns an iterator that calls several servers concurrently and yields each
// reference with its result, in order of completion. A slow or failing server does not
// delay the other results.
//
// The calls start when iteration begins. Breaking out of the loop cancels the calls
// that are still in flight.
func MultiCall[Rep any](ctx context.Context, k Kernel, refs []string, event string, req any) iter.Seq2[string, Result[Rep]] {
	return callEach(ctx, refs, func(ctx context.Context, ref string) (Rep, error) {
		return Call[Rep](ctx, k, ref, event, req)
	})
}

// callEach implements [MultiCall] for destinations of any form.
func callEach[Rep any](ctx context.Context, destinations []string,
	call func(ctx context.Context, to string) (Rep, error)) iter.Seq2[string, Result[Rep]] {
	return func(yield func(string, Result[Rep]) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		type end struct {
			to     string
			result Result[Rep]
		}
		ends := make(chan end, len(destinations)) // buffered, so that no goroutine blocks if the loop ends early
		for _, to := range destinations {
			go func() {
				rep, err := call(ctx, to)
				ends <- end{to, Result[Rep]{rep, err}}
			}()
		}
		for range destinations {
			e := <-ends
			if !yield(e.to, e.result) {
				return
			}
		}
	}
}
