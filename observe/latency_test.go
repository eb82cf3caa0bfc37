package observe_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestLatencyMeasuresBothEnds(t *testing.T) {
	l := observe.NewLatency()
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		startServer(t, n2, "$cart/7")
		if err := genserver.Cast(t.Context(), n1.Kernel(), "$cart/7@n2", "get", ""); err != nil {
			t.Fatal(err)
		}
		_, _ = call(t.Context(), n1, "store@n2", "fail", "sold-out")
		_, _ = call(t.Context(), n1, "store@n2", "fail", "")
		_, _ = call(t.Context(), n1, "store@n2", "forward", "missing")
		s := scrape(t, l)
		for _, name := range []string{"request_duration_seconds", "handler_duration_seconds"} {
			s.check(t, samples{
				name + "_count{code=ok,event=get,kind=cast,server=$cart}":        1,
				name + "_count{code=sold-out,event=fail,kind=call,server=store}": 1,
				name + "_count{code=error,event=fail,kind=call,server=store}":    1,
				name + "_sum{code=nested,event=forward,kind=call,server=store}":  asyncDelay.Seconds(),
			})
		}
		lint(t, l)
	}, l.Interceptor())
}

// record passes one outgoing call through the interceptor.
func record(i transport.Interceptor, server, event string, err error) {
	_, done, _ := i.Outgoing(context.Background(), transport.RequestInfo{Server: server, Label: server, Event: event, Call: true})
	done(err)
}

func TestLatencyBoundsLabels(t *testing.T) {
	const name, requests = "request_duration_seconds_count", 300
	tests := []struct {
		label  string
		record func(i transport.Interceptor, value string)
		limit  int
		folded string
	}{
		{"server", func(i transport.Interceptor, v string) { record(i, v, "e", nil) }, 100, "{code=ok,event=_OTHER,kind=call,server=_OTHER}"},
		{"event", func(i transport.Interceptor, v string) { record(i, "s", v, nil) }, 32, "{code=ok,event=_OTHER,kind=call,server=s}"},
		{"code", func(i transport.Interceptor, v string) { record(i, "s", "e", &genserver.Error{Code: v}) }, 32, "{code=_OTHER,event=e,kind=call,server=s}"},
	}
	for _, tt := range tests {
		t.Run(tt.label, func(t *testing.T) {
			l := observe.NewLatency()
			i := l.Interceptor()
			tt.record(i, "\xff")
			tt.record(i, strings.Repeat("x", 256))
			scrape(t, l).check(t, samples{name + tt.folded: 2})

			var wg sync.WaitGroup
			for n := range requests {
				wg.Go(func() { tt.record(i, fmt.Sprint(n)) })
			}
			wg.Wait()
			s := scrape(t, l)
			if got := s.count(name); got != tt.limit+1 {
				t.Errorf("got %d series, want %d", got, tt.limit+1)
			}
			s.check(t, samples{name + tt.folded: float64(2 + requests - tt.limit)})
		})
	}
}

func TestLatencyKeepsTransportCodesBeyondTheLimit(t *testing.T) {
	l := observe.NewLatency()
	for n := range 40 {
		record(l.Interceptor(), "s", "e", genserver.NewError(fmt.Sprint(n), ""))
	}
	for _, err := range []error{transport.ErrTimeout, context.DeadlineExceeded, context.Canceled, genserver.NewError("ok", "")} {
		record(l.Interceptor(), "s", "e", err)
	}
	scrape(t, l).check(t, samples{
		"request_duration_seconds_count{code=timeout,event=e,kind=call,server=s}":  2,
		"request_duration_seconds_count{code=canceled,event=e,kind=call,server=s}": 1,
		"request_duration_seconds_count{code=error,event=e,kind=call,server=s}":    1,
	})
}
