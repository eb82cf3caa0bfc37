package observe

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/clusterluck/clusterluck/membership"
)

// Handler serves the metrics of [NewCollectorWithProbe] together with those of
// [prometheus.DefaultGatherer]: the Go runtime's, the process's and the program's own. It
// has the type of service.Config.Metrics. Do not also register the node's collector with the
// default registry, because the duplicates would fail every scrape.
//
// The handler has no access control. It rejects a scrape while four others are in flight.
func Handler(c *membership.Cluster, ready func(context.Context) error) http.Handler {
	node := prometheus.NewRegistry()
	if err := node.Register(NewCollectorWithProbe(c, ready)); err != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		})
	}
	return promhttp.HandlerFor(prometheus.Gatherers{node, prometheus.DefaultGatherer}, promhttp.HandlerOpts{MaxRequestsInFlight: 4})
}
