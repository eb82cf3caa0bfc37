package page

import (
	"context"
	"net/http"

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

// metrics returns the handler of /metrics.
func (s *Server) metrics() http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(s.collector(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: 4})
}

func (s *Server) collector() prometheus.Collector { return collector{s} }

// A collector reads the node when it is scraped.
type collector struct{ s *Server }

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
	for _, server := range c.s.cluster.Servers() {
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
	for _, m := range c.s.cluster.Members() {
		count[m.Status]++
	}
	for status, n := range count {
		put(mMembers, float64(n), string(status))
	}
	agree := c.s.waiting(context.Background()) == ""
	put(mAgree, truth(agree))
	put(mReady, truth(c.s.unready(agree) == ""))
	put(mShare, c.s.wheel.shares(c.s.cluster.Ring())[c.s.cluster.ID()])
}

func (c collector) links(put putter) {
	stats := c.s.cluster.Kernel().Stats()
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
