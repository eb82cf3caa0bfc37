// Package clusterhttp serves a node's live page, JSON state, event stream and probes over
// HTTP. All routes are read-only.
//
//	h, err := clusterhttp.New(c, clusterhttp.Config{Token: token})
//	if err != nil {
//		return err
//	}
//	mux.Handle("/cluster/", h)
//
// The routes are relative to the mount point, which redirects to the page:
//
//	healthz          liveness probe
//	readyz           readiness probe; see [Handler.Ready]
//	ui               the live page
//	metrics          Config.Metrics, if set
//	api/v1/state     the cluster's problems, members and entity totals, and this node's
//	                 links, GenServers and entity counts
//	api/v1/ring      the arcs of the ring
//	api/v1/owners    the owners of ?key=K, or with &kind=KIND the host of that entity
//	api/v1/plan      the keys and replicas that ?insert=ID, ?update=ID or ?remove=ID would move
//	api/v1/queue     the undelivered messages and late alarms of ?kind=KIND, with their
//	                 keys and last errors
//	api/v1/events    a server-sent event stream of [Event] values, from ?after=ID
//	api/v1/history   the retained events after ?after=ID, as one JSON reply
//
// # Access
//
// The probes and the page's static files are open, and reveal nothing about the cluster.
// For the other routes, [Config] must choose between a token, loopback clients only, and
// the program's own access control.
//
// # Load
//
// The page and api/v1/state describe every member. All requests share one survey of the
// members, which is repeated at most every 2 seconds, or every 25 ms per member if that is
// longer. A survey sends each member two calls and a ping, and checks that the members agree
// as [membership.Cluster.WaitConverged] does. Without requests there are no surveys.
//
// # Shutdown
//
// Call [Handler.Drain] to fail the readiness probe, give load balancers time to notice, and
// then call [http.Server.Shutdown]. Event streams end when Shutdown begins, so they do not
// delay it. They also end when the node is closed.
//
// The package adds no dependency to the membership module.
package clusterhttp
