// Package metrics exports the metrics of a node to Prometheus.
package metrics

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/clusterluck/clusterluck/membership"
)

// A metric is one family: what it is called, and what it counts.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func gauge(name, help string, labels ...string) metric {
	return metric{prometheus.NewDesc("clusterluck_"+name, help, labels, nil), prometheus.GaugeValue}
}

func counter(name, help string, labels ...string) metric {
	return metric{prometheus.NewDesc("clusterluck_"+name+"_total", help, labels, nil), prometheus.CounterValue}
}

// What the node says of itself and its ring. No metric has a series for each member: a
// ring may have thousands, and each of them is asked.
var (
	mMembers = gauge("members", "Number of ring members, by status as seen by this node.", "status")
	mAgree   = gauge("views_agree", "1 if all live members have the same ring.")
	mReady   = gauge("ready", "1 if the node is ready for traffic, as reported by /readyz.")
	mShare   = gauge("owned_ratio", "Fraction of the key space that this node owns.")

	mLinks      = gauge("connections", "Open connections to other nodes and to admin or observer clients.")
	mLinksUp    = counter("connections_opened", "Inbound and outbound connections opened.")
	mLinksDown  = counter("connections_closed", "Connections closed, by reason.", "reason")
	mDials      = counter("dials_failed", "Failed connection attempts, by reason.", "reason")
	mRefused    = counter("peers_refused", "Peers rejected, by reason.", "reason")
	mThrottled  = counter("peers_throttled", "Connections closed before the handshake because of earlier failures from the same address.")
	mDropped    = counter("casts_dropped", "Outgoing casts dropped, by reason.", "reason")
	mLost       = counter("casts_lost", "Incoming casts lost on this node, by reason.", "reason")
	mQueued     = gauge("queued_casts", "Casts queued for a connection.")
	mQueueBytes = gauge("queued_bytes", "Total size in bytes of the casts queued for a connection.")
	mCalls      = gauge("calls_in_flight", "Calls awaiting a reply.")

	mWaiting = gauge("server_mailbox_messages", "Messages queued in a GenServer's mailbox.", "server")
	mHandled = counter("server_handled", "Messages handled by a GenServer.", "server")
	mFailed  = counter("server_failed", "Messages whose handler returned an error.", "server")
	mUnrun   = counter("server_lost", "Messages discarded without running a handler.", "server")
	mCrashes = counter("server_crashes", "Crashes of a GenServer.", "server")
)

var metrics = [...]metric{
	mMembers, mAgree, mReady, mShare, mLinks, mLinksUp, mLinksDown, mDials, mRefused, mThrottled, mDropped, mLost,
	mQueued, mQueueBytes, mCalls, mWaiting, mHandled, mFailed, mUnrun, mCrashes,
}

// Handler serves the metrics of c. The ready function reports its readiness.
func Handler(c *membership.Cluster, ready func(context.Context) error) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(collector{c, ready}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: 4})
}

// A collector reads the node when it is scraped.
type collector struct {
	cluster *membership.Cluster
	ready   func(context.Context) error
}

// Describe names all metrics.
func (c collector) Describe(to chan<- *prometheus.Desc) {
	for _, m := range metrics {
		to <- m.desc
	}
}

// Collect reads all metrics.
func (c collector) Collect(to chan<- prometheus.Metric) {
	put := func(m metric, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
	}
	c.ring(put)
	c.links(put)
	for _, server := range c.cluster.Servers() {
		put(mWaiting, float64(server.Waiting), server.Name)
		put(mHandled, float64(server.Handled), server.Name)
		put(mFailed, float64(server.Failed), server.Name)
		put(mUnrun, float64(server.Lost), server.Name)
		put(mCrashes, float64(server.Crashes), server.Name)
	}
}

type putter func(m metric, value float64, labels ...string)

func (c collector) ring(put putter) {
	count := map[membership.Status]int{
		membership.StatusAlive: 0, membership.StatusSuspect: 0, membership.StatusDown: 0, membership.StatusStopped: 0, membership.StatusUnheard: 0,
	}
	for _, m := range c.cluster.Members() {
		count[m.Status]++
	}
	for status, n := range count {
		put(mMembers, float64(n), string(status))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 400*time.Millisecond)
	defer cancel()
	agree := c.cluster.WaitConverged(ctx) == nil
	put(mAgree, truth(agree))
	put(mReady, truth(c.ready(context.Background()) == nil))
	share := 0.0
	for _, s := range c.cluster.Ring().Ownership() {
		if s.ID == c.cluster.ID() {
			share = s.Fraction
		}
	}
	put(mShare, share)
}

func (c collector) links(put putter) {
	stats := c.cluster.Kernel().Stats()
	put(mLinks, float64(stats.Links))
	put(mLinksUp, float64(stats.LinksUp))
	put(mThrottled, float64(stats.Throttled))
	put(mQueued, float64(stats.QueuedCasts))
	put(mQueueBytes, float64(stats.QueuedBytes))
	put(mCalls, float64(stats.CallsInFlight))
	for _, by := range []struct {
		metric
		counts map[string]uint64
	}{
		{mLinksDown, stats.LinksDown}, {mDials, stats.DialsFailed}, {mRefused, stats.Refused},
		{mDropped, stats.Dropped}, {mLost, stats.Lost},
	} {
		for reason, n := range by.counts {
			put(by.metric, float64(n), reason)
		}
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
